package backups

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestBackupsStayOutsideWhatTheySave(t *testing.T) {
	privileged.Require(t)
	w, data, live, link := newWorld(t, schedule.Settings{}), t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "link")
	w.sites["h2"].cfg.DataDir = data
	if err := os.Symlink(data, link); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(folder.SourcePrefix+"shop/data", live, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(live, 0)
	for want, changes := range map[string][]adminwire.BackupChange{
		"is in the data directory": {{To: data}, {To: "h2:" + link + "/backups"}},
		"is in the live folder":    {{To: "h2:" + live + "/backups"}, {To: t.TempDir(), Restic: new(live + "/restic")}},
	} {
		for _, change := range changes {
			change.Key = []byte("a passphrase that is long enough")
			if _, err := w.on("h1").ChangeBackupSchedule(t.Context(), change); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v", change, err)
			}
		}
	}
	if left, err := os.ReadDir(live); err != nil || len(left) > 0 {
		t.Errorf("%v was made: %v", left, err)
	}
	if err := w.sites["h2"].checkPlace(data + "-backups"); err != nil {
		t.Error(err)
	}
}
