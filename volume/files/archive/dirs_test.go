package archive

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestDirectoriesWaitInBoundedMemory(t *testing.T) {
	then := time.Unix(1e9, 0)
	unpack := func(dir string, name func(int) string) error {
		var file bytes.Buffer
		w := tar.NewWriter(&file)
		for i := range 100 {
			if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name(i), Mode: 0o750, ModTime: then, Uid: os.Getuid(), Gid: os.Getgid(),
				PAXRecords: map[string]string{"comment": strings.Repeat("x", 400<<10)}}); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return Read(t.Context(), &file, dir)
	}
	if err := unpack(t.TempDir(), func(int) string { return "same" }); !strings.Contains(fmt.Sprint(err), "larger than any") {
		t.Errorf("one directory over and over: %v", err)
	}
	dir := t.TempDir()
	name := func(i int) string { return strings.TrimSuffix(fmt.Sprint("top/", i), "/0") }
	if err := unpack(dir, name); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if info, err := os.Stat(filepath.Join(dir, name(i))); err != nil || info.Mode().Perm() != 0o750 || !info.ModTime().Equal(then) {
			t.Fatalf("%s: %+v, %v", name(i), info, err)
		}
	}
}

func TestDepth(t *testing.T) {
	archive := func(depths ...int) *bytes.Buffer {
		var file bytes.Buffer
		w := tar.NewWriter(&file)
		for _, depth := range depths {
			h := tar.Header{Typeflag: tar.TypeDir, Name: strings.Repeat("a/", depth), Mode: 0o755, Uid: os.Getuid(), Gid: os.Getgid()}
			if err := w.WriteHeader(&h); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return &file
	}
	dir := t.TempDir()
	if err := Read(t.Context(), archive(maxDepth+1), dir); !strings.Contains(fmt.Sprint(err), "2049 levels deep") {
		t.Errorf("beyond the limit: %.300v", err)
	}
	if err := Read(t.Context(), archive(5, maxDepth, maxDepth+1, maxDepth+2), dir); err != nil {
		t.Fatalf("level by level: %.300v", err)
	}
	var backup bytes.Buffer
	if err := Write(t.Context(), &backup, dir); err != nil {
		t.Fatal(err)
	}
	if _, err := Check(t.Context(), &backup); err != nil {
		t.Errorf("its backup: %.300v", err)
	}
}
