package stream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
)

// FuzzStream: a snapshot that another machine sends is refused, cut off, or becomes files of its own directory. The bytes are
// commands, which get their checksums here.
func FuzzStream(f *testing.F) {
	head := len(magic) + 2*volume.IDLength + len(kernelMagic) + 4
	seed := func(steps ...step) {
		all, err := io.ReadAll(encode(steps...))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(all[head:])
	}
	type attrs = map[uint16]any
	seed(step{cmdSubvolume, attrs{attrUUID: "0123456789abcdef"}}, step{cmdMkfile, attrs{attrPath: "file"}},
		step{cmdWrite, attrs{attrPath: "file", attrData: "line\n", attrOffset: 0}}, step{cmdTruncate, attrs{attrPath: "file", attrSize: 3}})
	seed(step{cmdMkdir, attrs{attrPath: "dir"}}, step{cmdSymlink, attrs{attrPath: "dir/link", attrPathLink: "../../outside"}},
		step{cmdRename, attrs{attrPath: "dir/link", attrPathTo: "link"}}, step{cmdWrite, attrs{attrPath: "link", attrData: "x", attrOffset: 0}})
	seed(step{cmdMkfile, attrs{attrPath: "a"}}, step{cmdLink, attrs{attrPath: "b", attrPathLink: "a"}}, step{cmdUnlink, attrs{attrPath: "a"}},
		step{cmdChmod, attrs{attrPath: "b", attrMode: 0o640}}, step{cmdSetXattr, attrs{attrPath: "b", attrXattrName: "user.x", attrXattrData: "1"}},
		step{cmdUtimes, attrs{attrPath: "b", attrAccessed: "0123456789ab", attrModified: "0123456789ab"}})
	start, err := io.ReadAll(encode())
	if err != nil {
		f.Fatal(err)
	}
	if _, err := os.Stat("/dev/shm"); err == nil {
		f.Setenv("TMPDIR", "/dev/shm") // it has no disk that others wait for
	}
	f.Fuzz(func(t *testing.T, commands []byte) {
		sent, risky := summed(commands)
		if risky {
			return
		}
		top := t.TempDir()
		dir, outside := filepath.Join(top, "volume"), filepath.Join(top, "outside")
		if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(outside, []byte("untouched"), 0o600)); err != nil {
			t.Fatal(err)
		}
		in, err := Open(bytes.NewReader(append(slices.Clone(start[:head]), sent...)))
		if err != nil {
			t.Fatal(err)
		}
		err = in.Fill(t.Context(), dir, func() error { return nil })
		if part := in.Part(); part.Bytes > int64(len(sent)) || errors.Is(err, ErrCutOff) != errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%d bytes of %d were read: %v", part.Bytes, len(sent), err)
		}
		entries, err := os.ReadDir(top)
		data, err2 := os.ReadFile(outside)
		if err := errors.Join(err, err2); err != nil || len(entries) != 2 || string(data) != "untouched" {
			t.Errorf("outside there is now %v, %q, %v", entries, data, err)
		}
	})
}

// summed gives commands their checksums. Those that make device files, or copy what may be a file of exabytes, are risky: this runs
// on somebody's machine.
func summed(commands []byte) (sent []byte, risky bool) {
	sent = slices.Clone(commands)
	for rest := sent; len(rest) >= header; {
		size := uint64(binary.LittleEndian.Uint32(rest)) + header
		if size > uint64(len(rest)) {
			break
		}
		c := rest[:size]
		kind := binary.LittleEndian.Uint16(c[4:])
		risky = risky || kind == cmdMknod || kind == cmdClone
		clear(c[6:header])
		binary.LittleEndian.PutUint32(c[6:], ^crc32.Update(^uint32(0), crc32.MakeTable(crc32.Castagnoli), c))
		rest = rest[size:]
	}
	return sent, risky
}
