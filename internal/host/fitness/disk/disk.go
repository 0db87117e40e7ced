// Package disk probes whether file systems can be written. It writes nothing unless one is all but full.
package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

const (
	// stalledAfter is longer than an SD card takes to tidy itself up.
	stalledAfter = 8 * time.Second
	// fullAfter lets a download fail that has filled the disk, and remove its file.
	fullAfter = 4 * time.Second
	// little is the free space below which a write is tried: root may have more than others.
	little = 1 << 20
)

// Place is a file or a directory whose file system is probed. A file tells more: ext4 may refuse writes to it
// while its mount still counts as writable.
type Place struct {
	Path     string
	Required bool // else it need not be there
	Grows    bool // it needs free space
}

// Probe tests the places. of says what they hold, such as "its volumes".
func Probe(of string, places func() []Place) fitness.Probe {
	say := func(what string, patience time.Duration) fitness.Finding {
		return fitness.Finding{Cause: "the disk with " + of + " " + what, Patience: patience}
	}
	stalled, below := say("does not answer", stalledAfter), &devices{root: os.DirFS("/"), all: map[string]*device{}}
	check := func() fitness.Finding {
		for _, p := range places() {
			var st unix.Stat_t
			err := unix.Stat(p.Path, &st)
			if err == nil {
				below.add(p.Path, uint64(st.Dev))
				err = p.try(st.Mode&unix.S_IFMT == unix.S_IFDIR)
			}
			switch {
			case errors.Is(err, unix.EROFS):
				return say("is read-only", 0)
			case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
				return Full(of)
			case errors.Is(err, unix.ENOENT):
				if p.Required {
					return say("is missing: there is no "+p.Path, fullAfter)
				}
			case errors.Is(err, unix.EIO):
				return say("has failed: "+err.Error(), 0)
			case err != nil:
				return say(fmt.Sprintf("cannot be written: %v: %s", err, p.Path), stalledAfter)
			}
		}
		if stuck, _ := below.look(); len(stuck) > 0 {
			return stalled
		}
		return fitness.Finding{}
	}
	excuse := func() string {
		if what := below.excuse(); what != "" {
			return say(what, 0).Cause
		}
		return ""
	}
	return fitness.Probe{Ability: fitness.Disk, Check: check, Hangs: stalled, Excuse: excuse}
}

// Full is the finding of a [Probe] whose disk has no room.
func Full(of string) fitness.Finding {
	return fitness.Finding{Cause: "the disk with " + of + " is full", Patience: fullAfter, Tolerated: true}
}

// try begins a write that changes nothing. It fails or blocks as a real one would.
func (p Place) try(isDir bool) error {
	dir := p.Path
	if isDir { // the kernel asks for write access before it looks the name up
		if err := unix.Rmdir(filepath.Join(dir, ".rookery-no-such-name")); !errors.Is(err, unix.ENOENT) {
			return err
		}
	} else {
		dir = filepath.Dir(dir)
		if err := write(p.Path, 0, nil); err != nil {
			return err
		}
	}
	if !p.Grows {
		return nil
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil || fs.Bavail*uint64(fs.Bsize) >= little && (fs.Files == 0 || fs.Ffree > 0) {
		return err
	}
	if err := write(dir, unix.O_TMPFILE, make([]byte, 64<<10)); !errors.Is(err, unix.EOPNOTSUPP) {
		return err
	}
	return unix.ENOSPC
}

func write(path string, flags int, data []byte) error {
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CLOEXEC|flags, 0o600)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	n, err := unix.Write(fd, data)
	if err == nil && n < len(data) {
		return unix.ENOSPC
	}
	return err
}
