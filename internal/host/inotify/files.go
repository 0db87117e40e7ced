package inotify

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/longpath"
)

// Files is a set of files that can be watched: a [Mount], or the result of [Directories].
type Files interface{ has(watch) bool }

// Mount is all files of a file system, or of one subvolume of btrfs. It still stands for them after an unmount.
type Mount struct {
	Major     int    `json:"major"`
	Minor     int    `json:"minor"`
	Subvolume uint64 `json:"subvolume,omitempty"`
}

// MountAt returns the uppermost mount at a path, or the zero Mount if there is none. It does not ask the file system.
func MountAt(path string) (m Mount, _ error) {
	all, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) { return i.Mountpoint != path, false })
	for _, info := range all {
		if slices.ContainsFunc(all, func(above *mountinfo.Info) bool { return above.Parent == info.ID }) {
			continue
		}
		m = Mount{Major: info.Major, Minor: info.Minor}
		for option := range strings.SplitSeq(info.VFSOptions, ",") {
			if id, is := strings.CutPrefix(option, "subvolid="); is {
				m.Subvolume, err = strconv.ParseUint(id, 10, 64)
			}
		}
	}
	return m, err
}

func (m Mount) has(w watch) bool {
	const from, to = 8, 16 // the subvolume's ID in a handle of btrfs
	return w.major == m.Major && w.minor == m.Minor &&
		(m.Subvolume == 0 || len(w.handle) >= to && binary.NativeEndian.Uint64(w.handle[from:to]) == m.Subvolume)
}

// handles identify directories. A handle has the inode's generation, so that of another file system rarely equals it.
type handles map[string]bool

func (h handles) has(w watch) bool { return h[string(w.handle)] }

// Directories returns a directory and those below it. The set is empty for one that is missing, and on a file system
// without file handles.
func Directories(top string) (Files, error) {
	all := handles{}
	err := longpath.Walk(top+"/.", func(_ string, entry longpath.Entry, err error) error {
		if err == nil && entry.IsDir() {
			var handle unix.FileHandle
			if handle, _, err = unix.NameToHandleAt(unix.AT_FDCWD, entry.Short, 0); err == nil {
				all[string(handle.Bytes())] = true
			}
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case errors.Is(err, errors.ErrUnsupported):
			return fs.SkipAll
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list its directories: %w", err)
	}
	return all, nil
}
