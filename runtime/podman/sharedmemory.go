package podman

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rundigitalplatform/rookery/runtime"
)

const sharedMemory = "/dev/shm"

// shareMemory mounts the sandbox's /dev/shm, unless c has something else there. Podman does that itself for the host's
// and for an infra container's, but from 4.7 read-only where the container's own files are. Databases need it.
func (r *Runtime) shareMemory(ctx context.Context, in home, c *runtime.ContainerSpec) error {
	if slices.ContainsFunc(c.Mounts, func(m runtime.Mount) bool { return filepath.Clean(m.Target) == sharedMemory }) {
		return nil
	}
	if slices.ContainsFunc(c.Tmpfs, func(t runtime.Tmpfs) bool { return t.Target == sharedMemory }) {
		return nil
	}
	source := sharedMemory
	switch p := pinsOf(in.id, in.sandbox.Labels); {
	case p != "" && !in.hostIPC:
		source = p.path(pinShm)
	case !c.ReadOnlyRootfs:
		return nil
	case !in.hostIPC:
		dirs, err := r.bundleDirs(ctx)
		if err != nil {
			return err
		}
		source = filepath.Join(dirs.kept, in.infra, "userdata", "shm")
		if _, err := os.Stat(source); errors.Is(err, fs.ErrNotExist) {
			return nil // this Podman has it elsewhere, and mounts it itself
		}
	}
	c.Mounts = append(slices.Clip(c.Mounts), runtime.Mount{Source: source, Target: sharedMemory, NoExec: true})
	return nil
}
