package pools

import (
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// mostEntries is how many entries of a directory are looked at. A library with more would take long on a hard disk.
const mostEntries = 200

// markedBelow returns the directories with a marker down to some depth, sorted. It enters no other mount, since that may
// be a NAS that does not answer, and passes over what it cannot read.
func markedBelow(path string, depth int) (found []string) {
	dir, err := os.OpenFile(path, unix.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer dir.Close()
	return slices.Sorted(slices.Values(markedIn(dir, depth)))
}

func markedIn(dir *os.File, depth int) (found []string) {
	if depth == 0 {
		return nil
	}
	how := &unix.OpenHow{Flags: unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV | unix.RESOLVE_NO_SYMLINKS}
	names, _ := dir.Readdirnames(mostEntries)
	for _, name := range names {
		fd, err := unix.Openat2(int(dir.Fd()), name, how)
		if err != nil {
			continue
		}
		sub := os.NewFile(uintptr(fd), filepath.Join(dir.Name(), name))
		if unix.Fstatat(fd, markerFile, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW) == nil {
			found = append(found, sub.Name())
		}
		found = append(found, markedIn(sub, depth-1)...)
		sub.Close()
	}
	return found
}
