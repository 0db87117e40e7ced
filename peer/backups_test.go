package peer

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/blobstore"
)

func TestRetentionLeavesBackupsMadeByHand(t *testing.T) {
	dir := t.TempDir()
	var want []string
	for day := range 6 {
		info := backup.Info{Cluster: "ab", Made: time.Date(2026, 1, 1+day, 0, 0, 0, 0, time.UTC), Scheduled: day%2 == 1}
		if err := os.WriteFile(filepath.Join(dir, info.Name(nil)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if day == 1 {
			want = append(want, info.Name(nil))
		}
	}
	names, _, err := backupsIn(t.Context(), blobstore.Directory(dir), "ab")
	if old := backup.Old(names, "ab", 2); err != nil || !slices.Equal(old, want) {
		t.Errorf("%q would be deleted, %v", old, err)
	}
}

// A file that cannot be restored must not take the place of one that can.
func TestUnrestorableBackupIsNotKept(t *testing.T) {
	store := blobstore.Directory(t.TempDir())
	_, failed := putVerified(t.Context(), store, &backup.Backup{State: []byte("no state")}, nil)
	if left, err := store.List(t.Context()); failed == nil || err != nil || len(left) > 0 {
		t.Errorf("%v; there is %v, %v", failed, left, err)
	}
}
