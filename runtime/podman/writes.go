package podman

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/internal/longpath"
	"github.com/rundigitalplatform/rookery/runtime"
)

var _ runtime.Writes = (*Runtime)(nil)

// WrittenFile implements runtime.Writes.
func (r *Runtime) WrittenFile(ctx context.Context, id string) (string, error) {
	layer, c, err := r.layerOf(ctx, id)
	if err != nil {
		return "", err
	}
	// Podman may mount these without listing them.
	mounts := []string{"/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/etc/passwd", "/etc/group"}
	for _, m := range c.Mounts {
		mounts = append(mounts, path.Clean(m.Destination))
	}
	file, err := firstFile(ctx, layer, mounts)
	if err != nil {
		return "", fmt.Errorf("read the writable layer of container %s: %w", id, err)
	}
	return file, nil
}

// firstFile searches a writable layer. It skips what the engine creates there: /etc/mtab, and an empty file for each
// mount point.
func firstFile(ctx context.Context, layer string, mounts []string) (found string, _ error) {
	err := longpath.Walk(layer, func(at string, entry longpath.Entry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		switch name := strings.TrimPrefix(at, layer); {
		case errors.Is(err, fs.ErrNotExist) && at != layer: // the container has just removed it
		case err != nil:
			return err
		case entry.IsDir() && name == "/run":
			return fs.SkipDir
		case name == "/etc/mtab", info.Size() == 0 && slices.Contains(mounts, name):
		case entry.Type().IsRegular(), entry.Type() == fs.ModeSymlink:
			found = name
			return fs.SkipAll
		}
		return ctx.Err()
	})
	return found, err
}
