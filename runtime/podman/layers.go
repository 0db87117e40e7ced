package podman

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/containers/podman/v4/pkg/bindings/containers"
	"github.com/containers/podman/v4/pkg/specgen"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// labelHolder marks a container that holds a writable layer.
const labelHolder = "io.rookery.layer"

var _ runtime.Layers = (*Runtime)(nil)

// MoveLayer implements runtime.Layers by exchanging the upper directories of the two overlays. Podman has no record of
// their contents, and that of a new container is empty.
func (r *Runtime) MoveLayer(ctx context.Context, from, to string) (bool, error) {
	source, ended, err := r.layerOf(ctx, from)
	if errors.Is(err, runtime.ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	target, next, err := r.layerOf(ctx, to)
	if err != nil || ended.Image != next.Image {
		return false, err
	}
	r.moving.Lock(source)
	defer r.moving.Unlock(source)
	if has, err := hasEntries(source); !has {
		return false, err
	}
	logErr := passLogs(ended, next, keptLogs) // first, since nothing is repeated after the exchange
	if err := unix.Renameat2(unix.AT_FDCWD, source, unix.AT_FDCWD, target, unix.RENAME_EXCHANGE); err != nil {
		return false, fmt.Errorf("exchange %s and %s: %w", source, target, err)
	}
	if logErr != nil {
		return true, fmt.Errorf("%w: %w", runtime.ErrLogNotKept, logErr)
	}
	return true, nil
}

// HoldLayer implements runtime.Layers.
func (r *Runtime) HoldLayer(ctx context.Context, from runtime.Container, more map[string]string) (bool, error) {
	source, ended, err := r.layerOf(ctx, from.ID)
	if err != nil {
		return false, err
	}
	if has, err := hasEntries(source); !has {
		return false, err
	}
	g := holderSpec(r.owner, home{}, ended.Image)
	g.Name, g.Labels, g.NetNS.NSMode = "layer."+from.Name, containerLabels(r.owner, "", more), specgen.NoNetwork
	g.Labels[labelHolder] = r.owner
	_, err = r.create(ctx, r.engine, g.Name, func(ctx context.Context) (string, error) {
		report, err := containers.CreateWithSpec(ctx, g, nil)
		return report.ID, err
	})
	if err != nil && !errors.Is(err, runtime.ErrExists) {
		return false, fmt.Errorf("create container %s: %w", g.Name, err)
	}
	return r.MoveLayer(ctx, from.ID, g.Name)
}

// Holders implements runtime.Layers.
func (r *Runtime) Holders(ctx context.Context) (holders []runtime.Container, _ error) {
	all, err := r.containersOf(ctx, "label", labelHolder+"="+r.owner)
	if err != nil {
		return nil, fmt.Errorf("list the holders of writable layers: %w", err)
	}
	for _, c := range all {
		if c.Pod == "" { // a pod's container may have any label, from its image
			holders = append(holders, containerState(c))
		}
	}
	return holders, nil
}

// holdsLayer tells a holder from a container of a pod.
func (c *inspection) holdsLayer() bool {
	return c.Pod == "" && c.Config != nil && c.Config.Labels[labelHolder] != ""
}

// layerOf returns a container's upper directory, and all that Podman says of it.
func (r *Runtime) layerOf(ctx context.Context, id string) (dir string, _ *inspection, _ error) {
	c, err := r.inspect(ctx, id)
	if err != nil {
		return "", nil, fmt.Errorf("inspect container %s: %w", id, err)
	}
	if c.GraphDriver == nil || c.GraphDriver.Data["UpperDir"] == "" {
		return "", nil, errors.New("the storage driver has no separate writable layer for a container: " +
			"use overlay in storage.conf")
	}
	return c.GraphDriver.Data["UpperDir"], c, nil
}

// hasEntries is false for a directory that is empty or missing.
func hasEntries(path string) (bool, error) {
	dir, err := os.Open(path)
	if err == nil {
		defer dir.Close()
		_, err = dir.Readdirnames(1)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
