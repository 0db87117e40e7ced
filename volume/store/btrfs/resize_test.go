package btrfs

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func sh(t *testing.T, script string, args ...string) {
	t.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// resizeCut is a disk as a power cut has left it, with the number of files that had been synced.
type resizeCut struct {
	when, image string
	files       int
}

// The disk below a pool and the pool commit at times of their own. So each of them is tried as the one that is ahead.
func TestPowerCutsInAResize(t *testing.T) {
	privileged.Require(t)
	for _, ahead := range []string{"neither", "disk", "pool"} {
		t.Run(ahead, func(t *testing.T) {
			cfg, disks := small(t), t.TempDir()
			// The disks are files on a btrfs, which copies them as they are at one moment: with what has reached them.
			sh(t, `truncate -s 4G "$0"; mkfs.btrfs -q "$0"; mount -o loop,nobarrier "$0" "$1"; cd "$1"
				truncate -s 1500M disk; mkfs.ext4 -q -m 0 -b 4096 -J size=4 disk`, filepath.Join(t.TempDir(), "disks.img"), disks)
			defer func() { check(t, unix.Unmount(disks, unix.MNT_DETACH)) }()
			cfg.Dir, cfg.Log = t.TempDir(), slog.New(slog.DiscardHandler)
			for _, c := range cutResizes(t, cfg, filepath.Join(disks, "disk"), ahead) {
				if err := bootAfter(t, cfg, c); err != nil {
					t.Errorf("a power cut %s: %v", c.when, err)
				}
			}
		})
	}
}

func syncedText(n int) []byte { return bytes.Repeat(fmt.Appendln(nil, n), 5000) }

func writeSynced(dir string, n int) error {
	f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(n)), os.O_WRONLY|os.O_CREATE|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(syncedText(n))
	return errors.Join(err, f.Close())
}

// cutResizes takes a pool through all kinds of resize, and keeps an image of its disk after each step.
func cutResizes(t *testing.T, cfg Config, disk, ahead string) (cuts []resizeCut) {
	sh(t, `mount -o loop,noinit_itable,commit=600 "$0" "$1"`, disk, cfg.Dir)
	s, err := Open(cfg)
	check(t, err)
	path := made(t, s, "a", 0)
	check(t, s.Close())
	p, err := openPool(cfg, s.top)
	check(t, err)
	files, doing := 0, ""
	write := func() { check(t, writeSynced(path, files)); files++ }
	p.stepped = func(step string) {
		switch ahead {
		case "disk": // its journal, without a write to the pool
			check(t, writeSynced(cfg.Dir, len(cuts)))
		case "pool": // by its log, or by a commit
			if write(); len(cuts)%2 == 0 {
				check(t, s.Sync())
			}
		}
		c := resizeCut{doing + ", after " + step, fmt.Sprint(disk, len(cuts)), files}
		sh(t, `cp --reflink=always "$0" "$1"`, disk, c.image)
		cuts = append(cuts, c)
	}
	l := layout{reserved: cfg.Step, size: cfg.Step}
	resize := func(what string, reserved, size int64) {
		write()
		before, to := len(cuts), layout{reserved: reserved * mib, size: size * mib}
		doing = what
		if check(t, p.change(l, to)); len(cuts) == before {
			t.Fatalf("%s it takes no step", what)
		}
		l = to
	}
	resize("as it grows", 384, 384)
	resize("as it gets a sparse part", 384, 1200)
	resize("as it reserves a part of that", 768, 1200)
	// Data gets into chunks that the cut has to move.
	check(t, allocate(path, "large", 500*mib))
	resize("as it loses the sparse part", 768, 768)
	check(t, os.Remove(filepath.Join(path, "large")), s.Sync())
	resize("as its image is cut", 512, 1000)
	check(t, unmount(s.top), unix.Unmount(cfg.Dir, unix.MNT_DETACH)) // the cuts have the same ID
	return cuts
}

// bootAfter is nil if the pool opens with all that was synced, has its reservation, and can be written to.
func bootAfter(t *testing.T, cfg Config, c resizeCut) (err error) {
	sh(t, `mount -o loop,noinit_itable "$0" "$1"`, c.image, cfg.Dir)
	defer func() { check(t, unix.Unmount(cfg.Dir, unix.MNT_DETACH), os.Remove(c.image)) }()
	cfg.Step = 0
	s, err := Open(cfg)
	if err != nil {
		_ = unmount(filepath.Join(cfg.Dir, "pool")) // it may not be mounted
		return err
	}
	defer func() { check(t, unmount(s.top)) }()
	path, err := s.Path("a")
	for n := range c.files {
		if text, unread := os.ReadFile(filepath.Join(path, fmt.Sprint(n))); !bytes.Equal(text, syncedText(n)) {
			err = errors.Join(err, fmt.Errorf("file %d is lost", n), unread)
		}
	}
	err = errors.Join(err, writeSynced(path, c.files), s.ResizeErr(), s.Close())
	var top unix.Statfs_t
	has, unknown := allocatedTo(filepath.Join(cfg.Dir, "pool.img"))
	if check(t, unknown, unix.Statfs(s.top, &top)); has < int64(top.Blocks)*int64(top.Bsize) {
		err = errors.Join(err, fmt.Errorf("the closed pool has %d blocks, and its image %d bytes", top.Blocks, has))
	}
	return err
}
