package machine

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/mounts"
)

func TestMounts(t *testing.T) {
	t.Run("real", func(t *testing.T) {
		privileged.Require(t)
		dir := t.TempDir()
		must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
		t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
		const prepare = `cd "$0"; mkdir pool data; truncate -s 128M img; mkfs.btrfs -q img; mount -o loop img pool
btrfs subvolume create pool/v; btrfs subvolume create pool/other`
		if out, err := exec.Command("sh", "-ec", prepare, dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		fuse, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0) // a folder's own mount, here without a server
		options := fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", fuse)
		must(t, errors.Join(err, unix.Mount("source", dir+"/data", "fuse.rookery", 0, options), unix.Close(fuse)))
		testMounts(t, dir, func() mounts.Table { return mounts.NewKernelTable(slog.New(slog.DiscardHandler)) },
			func() error { return os.WriteFile(dir+"/data/file", []byte("x"), 0o644) })
	})
	t.Run("simulated", func(t *testing.T) {
		m, _ := simulated(t)
		dir := t.TempDir()
		must(t, errors.Join(os.MkdirAll(dir+"/pool/v", 0o700), os.MkdirAll(dir+"/pool/other", 0o700)))
		testMounts(t, dir, func() mounts.Table { return m.Start().Mounts }, func() error {
			folder, err := m.Folder(dir + "/data")
			if err != nil {
				return err
			}
			return folder.Append("file", []byte("x"))
		})
	})
}

// testMounts has the volume pool/v on the folder data. daemon returns the table of a new one, and write writes there.
func testMounts(t *testing.T, dir string, daemon func() mounts.Table, write func() error) {
	table, volume, folder := daemon(), dir+"/pool/v", dir+"/data"
	reaches := func(when string, want bool) {
		t.Helper()
		refused := write()
		if missing := os.Remove(volume + "/file"); (refused == nil) != want || (missing == nil) != want {
			t.Fatalf("%s: the write has returned %v, and the volume %v", when, refused, missing)
		}
	}
	a, err := table.Anchor(dir, "default_data", "v", volume)
	must(t, err)
	reaches("with only an anchor", false)
	must(t, errors.Join(table.Show(a, folder, "source"), table.Show(a, folder, "source"), table.CheckUnused(a)))
	reaches("when it is shown", true)
	for path, want := range map[string]bool{volume: true, dir + "/pool/other": false} {
		if is, err := table.Is(a, path); is != want || err != nil {
			t.Errorf("is it %s: %t, %v", path, is, err)
		}
	}

	table = daemon()
	all, err := table.List(dir)
	if err != nil || len(all) != 1 || all[0].Folder != "default_data" || all[0].Volume != "v" {
		t.Fatalf("the next daemon finds %v, %v", all, err)
	}
	a = all[0]
	for name, takeAway := range map[string]func() error{
		"hidden":   func() error { return table.Hide(a) },
		"recalled": func() error { return table.Recall(a) },
		"ended":    func() error { _, err := table.EndWrites(a); return err },
	} {
		reaches("before it is "+name, true)
		must(t, takeAway())
		reaches("when it is "+name, false)
		must(t, table.Show(a, folder, "source"))
	}
	must(t, errors.Join(table.Recall(a), table.Remove(a), table.Remove(a)))
	if all, err := table.List(dir); err != nil || len(all) > 0 {
		t.Errorf("%v are left, %v", all, err)
	}
}
