package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// UseDataDir keeps the symlinks that containers make in paths of the machine from leading mounts elsewhere. The peer's
// data directory has the list of those paths. Call it before Setup.
func (m *Manager) UseDataDir(dir string) { m.dataDir = dir }

// reach fails if a path of the machine hangs, or such a link leads it out of the container's directory.
func (m *Manager) reach(ctx context.Context, path string) error {
	if err := m.paths.await(ctx, path, touch); err != nil {
		return err
	}
	dirs, unread := exposed.Read(m.dataDir)
	_, _, err := dirs.Resolve(path)
	return cmp.Or(unread, err)
}

// ofMachine tells whether the source of a volume is a hostPath, or the hostPath or local path of a PersistentVolume.
func (m *Manager) ofMachine(pod *v1.Pod, v *v1.Volume, source string) bool {
	_, checked := m.points.checked.Load(podPath{pod.UID, source})
	return checked || v.HostPath != nil
}

// withSource calls use with a name for the source of a volume that no container can redirect.
func (m *Manager) withSource(pod *v1.Pod, v *v1.Volume, source string, use func(name string) error) error {
	if !m.ofMachine(pod, v, source) {
		return use(source)
	}
	return m.withHostPath(source, use)
}

// withHostPath is [exposed.Dirs.With].
func (m *Manager) withHostPath(path string, use func(name string) error) error {
	dirs, err := exposed.Read(m.dataDir)
	if err != nil {
		return err
	}
	return dirs.With(path, use)
}

// create makes an empty file, or a directory with its parents, unless that exists. It follows no container's link.
func (m *Manager) create(path string, dir bool) error {
	parent, name := filepath.Split(filepath.Clean(path))
	if _, err := os.Stat(parent); dir && parent != "" && errors.Is(err, os.ErrNotExist) {
		if err := m.create(parent, true); err != nil {
			return err
		}
	}
	err := m.withHostPath(parent, func(parent string) error {
		if dir {
			return unix.Mkdir(filepath.Join(parent, name), 0o755)
		}
		return unix.Mknod(filepath.Join(parent, name), unix.S_IFREG|0o644, 0)
	})
	if errors.Is(err, os.ErrExist) { // another pod was faster, or it is a dangling link
		_, err = os.Stat(path)
	}
	if err != nil {
		return fmt.Errorf("hostPath: create %s: %w", path, err)
	}
	return nil
}

// expose notes a path that a container gets for writing, if that is a directory.
func (m *Manager) expose(path string) error {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return err
	}
	resolved, _, err := exposed.Dirs(nil).Resolve(path)
	if err != nil {
		return err
	}
	return exposed.Note(m.dataDir, resolved)
}
