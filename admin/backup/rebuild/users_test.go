package rebuild

import (
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
)

func TestUsersOfABackup(t *testing.T) {
	keys := []string{"/registry/pods/a/b", "/rookery/users/ann", "/rookery/users/bob"}
	state := backuptest.State(len(keys), func(i int) (string, []byte) { return keys[i], []byte("{}") })
	if names, err := Users(&backup.Backup{State: state}); err != nil || !slices.Equal(names, []string{"ann", "bob"}) {
		t.Errorf("%q, %v", names, err)
	}
}
