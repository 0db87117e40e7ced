package mounts

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	v1 "k8s.io/api/core/v1"
)

const (
	// What a group that owns a volume can do there, as in kubelet.
	groupFile = 0o660
	groupDir  = 0o770 | fs.ModeSetgid
)

// giveTo makes all files below path the group's, as kubelet does with a volume for fsGroup. With the
// policy OnRootMismatch it does nothing if path itself is the group's.
func giveTo(path string, gid int, policy *v1.PodFSGroupChangePolicy) error {
	root, err := os.OpenRoot(path) // what a pod does there meanwhile leads nowhere else
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	if policy != nil && *policy == v1.FSGroupChangeOnRootMismatch && int(info.Sys().(*syscall.Stat_t).Gid) == gid && info.Mode()&groupDir == groupDir {
		return nil
	}
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = give(root, name, entry, gid)
		}
		if errors.Is(err, fs.ErrNotExist) && name != "." {
			return nil // removed meanwhile
		}
		return err
	})
}

func give(root *os.Root, name string, entry fs.DirEntry, gid int) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}
	more := fs.FileMode(groupFile)
	if info.IsDir() {
		more = groupDir
	}
	// A change to the same values would still have the file in the volume's next copy, and read for its next backup.
	if int(info.Sys().(*syscall.Stat_t).Gid) == gid && info.Mode()&more == more {
		return nil
	}
	if err := root.Lchown(name, -1, gid); err != nil || entry.Type()&fs.ModeSymlink != 0 {
		return err
	}
	return root.Chmod(name, info.Mode()|more)
}
