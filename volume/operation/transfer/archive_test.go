package transfer

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

func TestExportReplacesOnlyWhenAsked(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		files     string
		overwrite bool
		want      string
	}{{"first", false, "first"}, {"second", false, "first"}, {"third", true, "third"}} {
		_, _, err := exportOf(tt.files).Store(t.Context(), dir+"/a.tar.zst", tt.overwrite)
		if (err == nil) != (tt.files == tt.want) || err != nil && !strings.Contains(err.Error(), "--overwrite") {
			t.Errorf("export %s: %v", tt.files, err)
		}
		f, _, err := Open(t.Context(), dir+"/a.tar.zst")
		if err != nil {
			t.Fatal(err)
		}
		plain, err := Decompress(f)
		if err != nil {
			t.Fatal(err)
		}
		if data, err := io.ReadAll(plain); string(data) != tt.want || f.Close() != nil {
			t.Errorf("after %s the archive has %q, %v", tt.files, data, err)
		}
	}
	for range 2 { // within a second, as a rule
		if _, _, err := exportOf("x").Store(t.Context(), dir, false); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := os.ReadDir(dir); len(all) != 3 {
		t.Errorf("there is %v, %v", all, err)
	}
	for _, name := range []string{"/c.tar", "/b.tar.gz"} {
		if _, _, err := exportTarget(dir + name); err == nil || !strings.Contains(err.Error(), "end in .tar.zst") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCompressedArchives(t *testing.T) {
	const xz = "\xfd\x37\x7a\x58\x5a\x00\x00\x01\x69\x22\xde\x36\x02\x00\x21\x01\x16\x00\x00\x00\x74\x2f\xe5\xa3" +
		"\x01\x00\x04\x66\x69\x6c\x65\x73\x00\x00\x00\x00\x59\x40\x35\x06\x00\x01\x19\x05\xbc\xe8\xec\xcb" +
		"\x90\x42\x99\x0d\x01\x00\x00\x00\x00\x01\x59\x5a"
	var zst, gz bytes.Buffer
	w := gzip.NewWriter(&gz)
	_, err := io.WriteString(w, "files")
	if err := errors.Join(err, w.Close(), compress(&zst, strings.NewReader("files"))); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		gz.String(): "files", gz.String()[:gz.Len()-2]: "is cut off", zst.String()[:zst.Len()-6]: "is cut off",
		xz: "files", xz[:len(xz)-4]: "is cut off", "\x04\x22\x4d\x18": "lz4cat",
	} {
		var data []byte
		f, err := Decompress(strings.NewReader(file))
		if err == nil {
			data, err = io.ReadAll(f)
		}
		if err == nil && string(data) != want || err != nil && (want == "files" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q, %v; want %q", data, err, want)
		}
	}
}

func exportOf(files string) *Export {
	return &Export{Files: io.NopCloser(strings.NewReader(files)), claim: "data"}
}
