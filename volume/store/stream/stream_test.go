package stream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

// step is a command as text: the attributes are strings, or numbers.
type step struct {
	kind  uint16
	attrs map[uint16]any
}

// encode is the stream of a snapshot with these commands.
func encode(steps ...step) *bytes.Reader {
	b := []byte(magic + volume.NewSnapshot(time.Now(), volume.Snapshot{}).ID + noBase + kernelMagic)
	b = binary.LittleEndian.AppendUint32(b, kernelVersion)
	for _, s := range append(steps, step{kind: cmdEnd}) {
		var body []byte
		for attr, value := range s.attrs {
			var data []byte
			switch v := value.(type) {
			case string:
				data = []byte(v)
			case int:
				data = binary.LittleEndian.AppendUint64(nil, uint64(v))
			}
			body = binary.LittleEndian.AppendUint16(body, attr)
			body = append(binary.LittleEndian.AppendUint16(body, uint16(len(data))), data...)
		}
		head := binary.LittleEndian.AppendUint32(nil, uint32(len(body)))
		head = binary.LittleEndian.AppendUint16(head, s.kind)
		sum := ^crc32.Update(^uint32(0), crc32.MakeTable(crc32.Castagnoli), append(append(head[:6:6], 0, 0, 0, 0), body...))
		b = append(append(b, binary.LittleEndian.AppendUint32(head, sum)...), body...)
	}
	return bytes.NewReader(b)
}

// A stream comes from another machine, and may say anything. Nothing outside of its snapshot changes.
func TestStreamThatEscapes(t *testing.T) {
	top := t.TempDir()
	outside := filepath.Join(top, "victim", "files", "file")
	if err := os.MkdirAll(filepath.Dir(outside), 0o755); err != nil {
		t.Fatal(err)
	}
	receive := func(steps ...step) error {
		dir := filepath.Join(top, "volume", "files")
		if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
			t.Fatal(err)
		}
		in, err := Open(encode(steps...))
		if err != nil {
			t.Fatal(err)
		}
		return in.Fill(t.Context(), dir, func() error { return nil })
	}
	if err := os.WriteFile(outside, []byte("untouched"), 0o644); err != nil {
		t.Fatal(err)
	}
	before := volumetest.Describe(t, filepath.Dir(outside))
	type attrs = map[uint16]any
	link := func(to string) step { return step{cmdSymlink, attrs{attrPath: "link", attrPathLink: to}} }
	mkfile := step{cmdMkfile, attrs{attrPath: "new"}}
	if err := receive(link(outside), mkfile, step{cmdWrite, attrs{attrPath: "new", attrData: "x", attrOffset: 0}}); err != nil {
		t.Fatalf("a stream that does nothing wrong: %v", err)
	}
	up := "../../victim/files"
	for name, steps := range map[string][]step{
		"write above":             {{cmdWrite, attrs{attrPath: up + "/file", attrData: "x", attrOffset: 0}}},
		"write to a full path":    {{cmdWrite, attrs{attrPath: outside, attrData: "x", attrOffset: 0}}},
		"write through a link":    {link(outside), {cmdWrite, attrs{attrPath: "link", attrData: "x", attrOffset: 0}}},
		"write through a parent":  {link(filepath.Dir(outside)), {cmdWrite, attrs{attrPath: "link/file", attrData: "x", attrOffset: 0}}},
		"make above":              {{cmdMkfile, attrs{attrPath: up + "/new"}}},
		"make through a parent":   {link(up), {cmdMkdir, attrs{attrPath: "link/new"}}},
		"make the parent":         {{cmdMkdir, attrs{attrPath: ".."}}},
		"rename out":              {mkfile, {cmdRename, attrs{attrPath: "new", attrPathTo: up + "/new"}}},
		"rename in":               {{cmdRename, attrs{attrPath: up + "/file", attrPathTo: "file"}}},
		"link in":                 {{cmdLink, attrs{attrPath: "file", attrPathLink: outside}}},
		"unlink":                  {{cmdUnlink, attrs{attrPath: outside}}},
		"truncate through a link": {link(outside), {cmdTruncate, attrs{attrPath: "link", attrSize: 0}}},
		"chmod through a link":    {link(outside), {cmdChmod, attrs{attrPath: "link", attrMode: 0o777}}},
		"chown above":             {{cmdChown, attrs{attrPath: up, attrUID: 1, attrGID: 1}}},
		"clone from outside":      {mkfile, {cmdClone, attrs{attrPath: "new", attrClonePath: outside, attrCloneLength: 9}}},
		"write to a device": {{cmdMknod, attrs{attrPath: "null", attrMode: unix.S_IFCHR | 0o666, attrDevice: int(unix.Mkdev(1, 3))}},
			{cmdWrite, attrs{attrPath: "null", attrData: "x", attrOffset: 0}}},
		"write to a pipe": {{cmdMkfifo, attrs{attrPath: "pipe"}}, {cmdWrite, attrs{attrPath: "pipe", attrData: "x", attrOffset: 0}}},
		"no path at all":  {{cmdMkfile, nil}},
		"no times":        {{cmdUtimes, nil}},
		"not known":       {{99, nil}},
	} {
		if err := receive(steps...); err == nil {
			t.Errorf("%s: accepted", name)
		}
		if after := volumetest.Describe(t, filepath.Dir(outside)); after != before {
			t.Fatalf("%s: outside there is now\n%s", name, after)
		}
	}
}

// What was received before and after a cut is the whole, wherever it came.
func TestRest(t *testing.T) {
	type attrs = map[uint16]any
	steps := []step{{cmdSubvolume, attrs{attrUUID: "0123456789abcdef"}}, {cmdMkfile, attrs{attrPath: "file"}}}
	for i := range 5 {
		steps = append(steps, step{cmdWrite, attrs{attrPath: "file", attrData: "line\n", attrOffset: 5 * i}})
	}
	all := encode(steps...)
	head := len(magic) + 2*volume.IDLength
	for cut := head; cut < int(all.Size()); cut++ {
		dir, done := t.TempDir(), func() error { return nil }
		in, err := Open(io.NewSectionReader(all, 0, int64(cut)))
		if err != nil {
			if !errors.Is(err, ErrCutOff) {
				t.Errorf("%d bytes: %v", cut, err)
			}
			continue
		}
		if err := in.Fill(t.Context(), dir, done); !errors.Is(err, ErrCutOff) || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("%d bytes: %v", cut, err)
		}
		part := in.Part()
		if part.Bytes == 0 {
			continue // the sender would send all
		}
		var rest bytes.Buffer
		kernel := func() io.Reader { return io.NewSectionReader(all, int64(head), all.Size()) }
		if err := Rest(kernel(), part, &rest, func(int) {}); err != nil {
			t.Fatalf("after %d bytes: %v", cut, err)
		}
		if in, err = Open(&rest); err != nil || in.After != part {
			t.Fatalf("after %d bytes: %+v, %v", cut, in, err)
		}
		if err := in.Fill(t.Context(), dir, done); err != nil {
			t.Fatalf("after %d bytes: %v", cut, err)
		}
		if data, err := os.ReadFile(filepath.Join(dir, "file")); err != nil || string(data) != "line\nline\nline\nline\nline\n" {
			t.Errorf("after %d bytes there is %q, %v", cut, data, err)
		}
		for _, other := range []volume.Part{{Bytes: part.Bytes, Sum: part.Sum + 1}, {Bytes: part.Bytes + 1, Sum: part.Sum}, {Bytes: 1 << 40, Sum: part.Sum}} {
			rest.Reset()
			if err := Rest(kernel(), other, &rest, func(int) {}); !errors.Is(err, volume.ErrOtherPart) || rest.Len() > 0 {
				t.Errorf("after another part %+v: %d bytes, %v", other, rest.Len(), err)
			}
		}
	}
}
