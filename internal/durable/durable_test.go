package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// wantOnly checks that path is alone in its directory, with this content and mode.
func wantOnly(t *testing.T, path, content string, mode fs.FileMode) {
	t.Helper()
	data, readErr := os.ReadFile(path)
	info, statErr := os.Stat(path)
	entries, listErr := os.ReadDir(filepath.Dir(path))
	if err := errors.Join(readErr, statErr, listErr); err != nil {
		t.Fatal(err)
	}
	if string(data) != content || info.Mode() != mode || len(entries) != 1 {
		t.Errorf("%q with mode %s among %v, want %q with mode %s alone", data, info.Mode(), entries, content, mode)
	}
}

func TestReplaceKeepsTheModeAndLeavesNoTemporaryFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := Replace(path, []byte("the first")); err != nil {
		t.Fatal(err)
	}
	wantOnly(t, path, "the first", 0o600)
	if err := errors.Join(os.Chmod(path, 0o640), Replace(path, []byte("second"))); err != nil {
		t.Fatal(err)
	}
	wantOnly(t, path, "second", 0o640)
}

func TestWriteFileTruncatesWhatACrashHasLeft(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	tmp := path + ".tmp"
	err := errors.Join(WriteFile(tmp, []byte("left over")), WriteFile(tmp, []byte("new")), Rename(tmp, path))
	if err != nil {
		t.Fatal(err)
	}
	wantOnly(t, path, "new", 0o600)
}

func TestErrorsHaveTheCauseAndThePath(t *testing.T) {
	gone := filepath.Join(t.TempDir(), "gone")
	in := filepath.Join(gone, "file")
	for name, err := range map[string]error{
		"SyncDir": SyncDir(gone), "WriteFile": WriteFile(in, nil), "Rename": Rename(in, in+"2"), "Replace": Replace(in, nil),
	} {
		if !errors.Is(err, syscall.ENOENT) || !strings.Contains(err.Error(), gone) {
			t.Errorf("%s in a missing directory: %v", name, err)
		}
	}
}
