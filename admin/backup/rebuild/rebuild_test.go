package rebuild

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
)

func TestAPeerIsNotRestoredOver(t *testing.T) {
	if err := CanRestore(t.TempDir()); err != nil {
		t.Errorf("an empty directory: %v", err)
	}
	dir := identitytest.New(t, "h1").Dir()
	restored := func() error { return Restore(dir, keyring.File{}, "h1", nil, &backup.Backup{}, nil) }
	for _, err := range []error{CanRestore(dir), restored()} {
		if err == nil || !strings.Contains(err.Error(), "is a peer") {
			t.Errorf("a peer's directory: %v", err)
		}
	}
	// A restore that was cut off at its very end has only its mark left to remove.
	mark := filepath.Join(dir, restoringMark)
	if err := errors.Join(os.WriteFile(mark, nil, 0o600), CanRestore(dir), restored()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(mark); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the mark: %v", err)
	}
}
