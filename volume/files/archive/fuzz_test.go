package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// FuzzRead: an archive from anywhere is refused, or becomes files of its own directory.
func FuzzRead(f *testing.F) {
	for _, all := range [][]tar.Header{
		{{Name: "dir/", Typeflag: tar.TypeDir, Mode: 0o755}, {Name: "dir/file", Mode: 0o644, Size: 4}, {Name: "same", Typeflag: tar.TypeLink, Linkname: "dir/file"}},
		{{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "../outside"}, {Name: "link", Mode: 0o644, Size: 4}},
		{{Name: "up", Typeflag: tar.TypeSymlink, Linkname: ".."}, {Name: "up/outside", Mode: 0o644, Size: 4}},
		{{Name: "../outside", Mode: 0o644, Size: 4}},
		{{Name: "file", Mode: 0o4755, Size: 4, PAXRecords: map[string]string{xattrRecord + "user.x": "1"}}},
	} {
		var buf bytes.Buffer
		w := tar.NewWriter(&buf)
		for _, h := range all {
			if err := w.WriteHeader(&h); err != nil {
				f.Fatal(err)
			}
			if _, err := w.Write(make([]byte, h.Size)); err != nil {
				f.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			f.Fatal(err)
		}
		f.Add(buf.Bytes())
	}
	if _, err := os.Stat("/dev/shm"); err == nil {
		f.Setenv("TMPDIR", "/dev/shm") // it has no disk that others wait for
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if risky(b) {
			return
		}
		top := t.TempDir()
		dir, outside := filepath.Join(top, "volume"), filepath.Join(top, "outside")
		if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(outside, []byte("untouched"), 0o600)); err != nil {
			t.Fatal(err)
		}
		if Read(t.Context(), bytes.NewReader(b), dir) == nil {
			if err := Write(t.Context(), io.Discard, dir); err != nil {
				t.Errorf("what was read cannot be written: %v", err)
			}
		}
		entries, err := os.ReadDir(top)
		data, err2 := os.ReadFile(outside)
		if err := errors.Join(err, err2); err != nil || len(entries) != 2 || string(data) != "untouched" {
			t.Errorf("outside there is now %v, %q, %v", entries, data, err)
		}
	})
}

// risky are archives with device files, and with holes of exabytes: this runs on somebody's machine.
func risky(b []byte) bool {
	for r := tar.NewReader(bytes.NewReader(b)); ; {
		h, err := r.Next()
		if err != nil {
			return false
		}
		if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock || h.Size > 1<<20 {
			return true
		}
	}
}
