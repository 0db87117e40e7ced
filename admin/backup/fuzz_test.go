package backup

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

// FuzzRead: a file is refused, or is a backup that can be written again. It never takes more memory than it has bytes, which are a tar
// file's and get compressed here.
func FuzzRead(f *testing.F) {
	b := Backup{Info: Info{Cluster: "ab12", Made: time.Unix(1e9, 0).UTC(), Peers: []string{"pi1"}}, Identity: []byte(`{}`), State: []byte("state"), Keys: []byte("keys")}
	var file bytes.Buffer
	if err := b.Write(&file, nil); err != nil {
		f.Fatal(err)
	}
	z, err := zstd.NewReader(&file)
	if err != nil {
		f.Fatal(err)
	}
	defer z.Close()
	whole, err := io.ReadAll(z)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(whole)
	f.Add(hollow(whole, 64<<20))
	press, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := Read(bytes.NewReader(press.EncodeAll(b, nil)), nil)
		if err != nil {
			return
		}
		if n := len(got.Identity) + len(got.State) + len(got.Keys); n > len(b) {
			t.Fatalf("%d bytes became %d", len(b), n)
		}
		var again bytes.Buffer
		if err := got.Write(&again, nil); err != nil {
			return // such as a time before all tar files
		}
		if same, err := Read(&again, nil); err != nil || !bytes.Equal(same.State, got.State) || !bytes.Equal(same.Keys, got.Keys) {
			t.Errorf("%+v became %+v, %v", got, same, err)
		}
	})
}

// hollow makes of the last part of a tar file, which is short, one that has a hole of so many bytes, as GNU tar writes it.
func hollow(whole []byte, size int64) []byte {
	b := bytes.Clone(whole)
	h, end := b[len(b)-4*512:len(b)-3*512], b[len(b)-2*512:]
	copy(h[257:], "ustar  \x00")
	h[156] = tar.TypeGNUSparse
	number := func(at int, n int64) { copy(h[at:], fmt.Sprintf("%011o\x00", n)) }
	number(124, 0)
	clear(h[345:500])
	number(386, size) // where the data goes on, and how much that is
	number(398, 0)
	number(483, size)
	copy(h[148:], "        ")
	sum := 0
	for _, c := range h {
		sum += int(c)
	}
	copy(h[148:], fmt.Sprintf("%06o\x00 ", sum))
	return append(b[:len(b)-3*512], end...)
}
