package backups

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func TestRisk(t *testing.T) {
	m := machine{sysfs: t.TempDir(), data: "/data/rookery", pools: map[string]string{"films": "/tank/films/pool"}}
	for link, device := range map[string]string{
		"dev/block/8:1": "sda/sda1", "dev/block/8:2": "sda/sda2", "dev/block/8:17": "sdb/sdb1", "dev/block/8:33": "sdc/sdc1",
		"dev/block/254:0": "dm-0", "dm-0/slaves/sdb2": "sdb/sdb2",
	} {
		link, dir := filepath.Join(m.sysfs, link), filepath.Join(m.sysfs, device)
		err := errors.Join(os.MkdirAll(dir, 0o755), os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink(dir, link))
		if strings.Contains(device, "/") {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, "partition"), nil, 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{
		"/ 8 1 ext4 -", "/home 8 2 ext4 -", "/data 8 17 ext4 -", "/lvm 254 0 ext4 -", "/usb 8 33 ext4 -", "/run 0 20 tmpfs -",
		"/nas 0 21 nfs4 nas:/backups", "/tank/films 0 22 zfs tank/films", "/tank/backups 0 23 zfs tank/backups",
	} {
		mount := &mountinfo.Info{}
		if _, err := fmt.Sscan(line, &mount.Mountpoint, &mount.Major, &mount.Minor, &mount.FSType, &mount.Source); err != nil {
			t.Fatal(err)
		}
		m.mounts = append(m.mounts, mount)
	}
	for _, tt := range []struct {
		dir   string
		alone bool
		want  string
	}{
		{"/var/backups", false, "system disk"}, {"/home/backups", false, "system disk"},
		{"/data/backups", false, "data directory"}, {"/lvm", false, "data directory"},
		{"/tank/backups", false, "pool films"}, {"/run/backups", false, "in memory"},
		{"/usb/rookery", false, ""}, {"/usb/rookery", true, "only machine"}, {"/nas/rookery", true, ""},
	} {
		m.alone = tt.alone
		if got := m.risk(tt.dir); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%+v: it is %q", tt, got)
		}
	}
}

func TestARiskIsToldAtOnceAndInTheStatus(t *testing.T) {
	w := newWorld(t, schedule.Settings{})
	w.sites["h2"].cfg.DataDir = t.TempDir()
	s, err := w.on("h1").ChangeBackupSchedule(t.Context(), adminwire.BackupChange{To: "h2:" + t.TempDir(), Key: []byte("correct horse")})
	if err != nil || !strings.Contains(fmt.Sprint(s.Warnings), "is lost") {
		t.Errorf("%+v, %v", s, err)
	}
	poll.Until(t, time.Minute, "h2 tells it", func() bool { return len(w.sites["h2"].PlaceProblems()) == 1 })
	if got := w.sites["h1"].PlaceProblems(); len(got) > 0 {
		t.Errorf("h1 does not have the directory: %v", got)
	}
}
