package mounts

import (
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// UseNamespaces lets pods borrow claims whose grants name a namespace's UID. Call it before Setup.
func (m *Manager) UseNamespaces(namespaces corelisters.NamespaceLister) { m.namespaces = namespaces }

// borrowed returns the claim of another namespace, if that is lent for these mounts.
func (m *Manager) borrowed(pod *v1.Pod, v *v1.Volume, mounts ...v1.VolumeMount) (_ *v1.PersistentVolumeClaim, err error) {
	if m.claims == nil {
		return nil, errors.ErrUnsupported
	}
	to := &v1.Namespace{}
	if to.Name = pod.Namespace; m.namespaces != nil {
		if to, err = m.namespaces.Get(pod.Namespace); err != nil {
			return nil, err
		}
	}
	namespace, name := claimref.Of(pod, v)
	claim, _ := m.claims.PersistentVolumeClaims(namespace).Get(name) // nil: there is none
	return claim, claimref.CheckLent(claimref.Borrowed(v), claim, to, mounts...)
}

// isFolder tells a live folder's volume, of which each service gets only the parts that it mounts.
func (m *Manager) isFolder(pod *v1.Pod, v *v1.Volume) bool {
	if v.PersistentVolumeClaim == nil || m.claims == nil {
		return false
	}
	claim, err := m.claims.PersistentVolumeClaims(pod.Namespace).Get(v.PersistentVolumeClaim.ClaimName)
	return err == nil && folder.StatusOf(claim).Path != ""
}

// stagePart is [Manager.stageMount] that follows no link in the volume, which could lead to another part of it.
func stagePart(volume, sub, target string, s staged) error {
	dir, err := unix.Open(volume, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open volume: %w", err)
	}
	defer unix.Close(dir)
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(dir, filepath.Clean(sub), how)
	if err == unix.ENOENT {
		if fd, err = openSub(volume, sub, true); err == nil {
			unix.Close(fd)
			fd, err = unix.Openat2(dir, filepath.Clean(sub), how)
		}
	}
	if err == unix.ELOOP {
		return fmt.Errorf("%q in the folder is behind a symlink (%w): remove that, or run `rookery compose up -d`", sub, err)
	} else if err != nil {
		return fmt.Errorf("open %q in the folder: %w", sub, err)
	}
	defer unix.Close(fd)
	return stage(fd, target, s)
}
