package fence

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// freezer is the file that freezes a control group, and the values that it takes.
type freezer struct{ path, frozen, thawed string }

// freezerOf finds that of a group. With version 1 it is at the same path in a hierarchy of its own.
func freezerOf(group string) freezer {
	const root = "/sys/fs/cgroup/"
	unified := freezer{filepath.Join(group, "cgroup.freeze"), "1", "0"}
	below, mounted := strings.CutPrefix(group, root)
	if _, err := os.Stat(unified.path); err == nil || !mounted {
		return unified
	}
	_, path, _ := strings.Cut(below, "/")
	return freezer{filepath.Join(root, "freezer", path, "freezer.state"), "FROZEN", "THAWED"}
}

func (f freezer) set(frozen bool) error {
	if frozen {
		return setControl(f.path, f.frozen)
	}
	return setControl(f.path, f.thawed)
}

// thawAll thaws the group, and those below it: a user may have paused a container.
func (f freezer) thawAll() error {
	name := filepath.Base(f.path)
	return filepath.WalkDir(filepath.Dir(f.path), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == name {
			err = setControl(path, f.thawed)
		}
		return unlessGone(err)
	})
}

// Pause implements Pauser. It fails if the kernel has no freezer.
func (System) Pause(group string) error {
	if _, err := os.Stat(group); err != nil {
		return unlessGone(err)
	}
	return freezerOf(group).set(true)
}

// Resume implements Pauser. A snapshot locks the freezer while it needs the group frozen, and then thaws it itself.
func (s System) Resume(group string, until time.Duration) error {
	f := freezerOf(group)
	file, err := os.Open(f.path)
	if err != nil {
		return unlessGone(err)
	}
	defer file.Close()
	if state, err := io.ReadAll(file); err != nil || strings.TrimSpace(string(state)) == f.thawed {
		return unlessGone(err)
	}
	switch err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK), s.Uptime() >= until:
		return nil
	case err != nil:
		return fmt.Errorf("lock %s: %w", f.path, err)
	}
	if err = f.set(false); s.Uptime() >= until { // this process has stalled since it looked
		err = f.set(true)
	}
	return unlessGone(err)
}

// Unpause leaves no pod paused, so that Podman can end them all: they go on while the lease lasts, and are killed
// after it. It resumes the programs that write to live folders too. No daemon may run.
func (s System) Unpause() error {
	o, err := s.Order()
	paused := o.Pausable
	if err != nil || len(paused)+len(o.Folders) == 0 {
		return errors.Join(unlessGone(err), s.resumeFolders())
	}
	o.Pausable, o.Folders = nil, nil
	err = errors.Join(s.write(o), s.resumeFolders())
	for group := range paused {
		if err = errors.Join(err, s.Resume(group, o.Until)); s.Uptime() >= o.Until {
			_, unkilled := s.Kill(group)
			err = errors.Join(err, unkilled)
		}
	}
	return err
}
