package blobstore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestPutNewReplacesNothing(t *testing.T) {
	_, endpoint := newBucket(t, "site")
	for _, address := range []string{t.TempDir(), "s3://site/a?endpoint=" + endpoint} {
		s, err := Open(address)
		if err != nil {
			t.Fatal(err)
		}
		first := PutNew(t.Context(), s, "a", strings.NewReader("first"), 9)
		second := PutNew(t.Context(), s, "a", strings.NewReader("second"), 9)
		f, err := s.Get(t.Context(), "a")
		if first != nil || !errors.Is(second, fs.ErrExist) || err != nil {
			t.Fatalf("%s: %v; %v; %v", address, first, second, err)
		}
		if data, err := io.ReadAll(f); string(data) != "first" || f.Close() != nil {
			t.Errorf("%s has %q, %v", address, data, err)
		}
	}
}

// overtaking creates a file when it is read.
type overtaking string

func (o overtaking) Read([]byte) (int, error) {
	if err := os.WriteFile(string(o), []byte("other"), 0o600); err != nil {
		return 0, err
	}
	return 0, io.EOF
}

func TestPutNewIsOvertaken(t *testing.T) {
	dir := t.TempDir()
	err := PutNew(t.Context(), Directory(dir), "a", overtaking(dir+"/a"), 0)
	data, _ := os.ReadFile(dir + "/a")
	if left, _ := os.ReadDir(dir); !errors.Is(err, fs.ErrExist) || string(data) != "other" || len(left) != 1 {
		t.Errorf("%v; the file has %q, beside %v", err, data, left)
	}
}

func TestAbandonedFilesAreDeleted(t *testing.T) {
	dir, old := t.TempDir(), time.Now().Add(-2*abandoned)
	for name, at := range map[string]time.Time{partialPrefix + "1": old, partialPrefix + "2": time.Now(), ".mine": old} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	err := Directory(dir).Put(t.Context(), "a", strings.NewReader("a"), 1)
	left, _ := fs.Glob(os.DirFS(dir), "*")
	if got := strings.Join(left, " "); err != nil || got != ".mine "+partialPrefix+"2 a" {
		t.Errorf("there is %s, %v", got, err)
	}
}
