package mounts

import (
	"cmp"
	"context"
	"os"

	"github.com/rundigitalplatform/rookery/internal/host/exposed"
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

// withHostPath is [exposed.Dirs.With].
func (m *Manager) withHostPath(path string, use func(name string) error) error {
	dirs, err := exposed.Read(m.dataDir)
	if err != nil {
		return err
	}
	return dirs.With(path, use)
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
