package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	v1 "k8s.io/api/core/v1"
)

// secretive tells whether a volume has Secrets, which must not get on the disk. In a user namespace they do: its mounts need
// what tmpfs has since Linux 6.3 only. Tokens and pods' certificates may: they expire, and a peer that is cut off
// needs them after a reboot.
func secretive(pod *v1.Pod, v *v1.Volume) bool {
	if pod.Spec.HostUsers != nil && !*pod.Spec.HostUsers {
		return false
	}
	return v.Secret != nil || v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, func(s v1.VolumeProjection) bool {
		return s.Secret != nil
	})
}

// inMemory mounts memory at dir, unless there is something already: containers that run would not see what is mounted later.
func inMemory(dir string) error {
	if _, err := os.Lstat(filepath.Join(dir, "..data")); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create: %w", err)
	}
	if mounted, err := isMountPoint(dir); err != nil || mounted {
		return err
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "mode=0755"); err != nil {
		return fmt.Errorf("mount tmpfs: %w", err)
	}
	return nil
}
