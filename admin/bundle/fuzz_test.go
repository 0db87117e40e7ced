package bundle

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

// FuzzUnpack: a file is refused, or all of its parts are below the directory. The bytes are a tar file's, and get compressed here.
func FuzzUnpack(f *testing.F) {
	path := filepath.Join(f.TempDir(), "part")
	if err := os.WriteFile(path, []byte("content"), 0o600); err != nil {
		f.Fatal(err)
	}
	for _, names := range [][]string{{Program, "packages/a.deb"}, {"../outside"}, {"/tmp/outside"}, {Images}, nil} {
		var parts []Part
		for _, name := range names {
			parts = append(parts, Part{Name: name, Path: path})
		}
		var file bytes.Buffer
		if err := Write(&file, Info{Version: "1.2.3", Arch: "arm64", Made: time.Unix(1, 0)}, parts); err != nil {
			f.Fatal(err)
		}
		z, err := zstd.NewReader(&file)
		if err != nil {
			f.Fatal(err)
		}
		whole, err := io.ReadAll(z)
		z.Close()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(whole)
	}
	press, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for r := tar.NewReader(bytes.NewReader(b)); ; {
			h, err := r.Next()
			if err != nil {
				break
			}
			if h.Size > 1<<20 {
				return // it may be a hole of exabytes, and this is somebody's disk
			}
		}
		top := t.TempDir()
		dir := filepath.Join(top, "bundle")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		info, err := Unpack(bytes.NewReader(press.EncodeAll(b, nil)), dir)
		if entries, err := os.ReadDir(top); err != nil || len(entries) != 1 {
			t.Errorf("outside there is now %v, %v", entries, err)
		}
		if err != nil {
			return
		}
		for _, part := range info.Parts {
			if stat, err := os.Stat(filepath.Join(dir, part.Name)); err != nil || stat.Size() != part.Size {
				t.Errorf("%q of %d bytes is not there: %v", part.Name, part.Size, err)
			}
		}
	})
}
