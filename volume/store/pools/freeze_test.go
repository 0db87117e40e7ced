package pools

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/freezeorder"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

// A guest agent freezes the newest mount first. That has to be the pool, whatever is mounted of the disk below it.
func TestPoolIsFrozenBeforeItsDisk(t *testing.T) {
	privileged.Require(t)
	dir, log := t.TempDir(), slog.New(slog.NewTextHandler(t.Output(), nil))
	script := `truncate -s 200M "$0"; mkfs.ext4 -q -b 4096 -J size=4 "$0"; mount -o loop,nobarrier --make-shared "$0" "$1"`
	if out, err := exec.Command("sh", "-ec", script, filepath.Join(t.TempDir(), "disk"), dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	defer func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) }()
	d := newDisk(Config{Log: log, Open: func(dir string) (Store, error) {
		return btrfs.Open(btrfs.Config{Dir: dir, Log: log, Step: 128 << 20, Reserve: 1})
	}}, "big", entry{Dir: dir})
	poolIsLast := func(mounts int) error {
		all, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
		must(t, err)
		if last := all[len(all)-1]; len(all) != mounts || !strings.HasPrefix(last.Mountpoint, dir+"/replicated/pool") {
			return fmt.Errorf("the last of %d mounts is %s", len(all), last.Mountpoint)
		}
		return nil
	}
	_, err := d.open(true)
	must(t, err)
	for i := range 4 {
		if i == 3 { // while the daemon is away
			must(t, d.shut())
			must(t, poolIsLast(3+i))
		}
		subPath := filepath.Join(dir, fmt.Sprint(i))
		must(t, os.Mkdir(subPath, 0o700))
		must(t, unix.Mount(subPath, subPath, "", unix.MS_BIND, ""))
		_, err := d.open(false)
		must(t, err)
		must(t, poll.Retry(t.Context(), time.Minute, time.Millisecond, func() error { return poolIsLast(4 + i) }))
	}
	if fault := d.anchorFault(); fault != "" {
		t.Error(fault)
	}
	anchor := filepath.Join(dir, "replicated/pool", freezeorder.Anchor)
	must(t, d.shut())
	must(t, freezeorder.Release(filepath.Dir(anchor)))
	must(t, errors.Join(os.Remove(anchor), os.Symlink("nowhere", anchor)))
	_, err = d.open(false)
	must(t, err)
	poll.Until(t, time.Minute, "the anchor's fault is known", func() bool { return d.anchorFault() != "" })
	must(t, d.release(0))
}
