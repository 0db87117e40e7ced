package adopt

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// Target is an engine of this machine that gets a project's named volumes.
type Target struct{ has *Original }

// FindTarget takes the first of the sockets that exists. It is an error if a container runs there that is the
// project's, or that uses one of its volumes.
func FindTarget(ctx context.Context, model *types.Project, sockets []string) (*Target, error) {
	for _, socket := range sockets {
		socket = strings.TrimPrefix(socket, "unix://")
		info, err := os.Stat(socket)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		o := &Original{model: model, from: socket, engine: newEngine(socket), volumes: map[string]string{}}
		if owners, err := o.findOwners(ctx, info); err != nil {
			return nil, err
		} else if owners != nil {
			return nil, fmt.Errorf("the engine at %s is rootless or remaps users, so the files would have the wrong owners: "+
				"use `rookery volumes export`, and unpack each archive in one of its containers", socket)
		}
		for _, name := range o.volumeNames() {
			if err := o.findVolume(ctx, name); err != nil {
				return nil, err
			}
		}
		return &Target{o}, o.checkStopped(ctx)
	}
	return nil, fmt.Errorf("there is no socket %s: start Docker or Podman, or name its socket with --to", strings.Join(sockets, " or "))
}

// Socket is the engine's.
func (t *Target) Socket() string { return t.has.from }

// Put gives the project's volume with this key the files of a tar archive, all at once or not at all. If it had
// files, they are then in the new volume kept.
func (t *Target) Put(ctx context.Context, key string, files io.Reader) (kept string, _ error) {
	config, engine := t.has.model.Volumes[key], t.has.engine
	spare := config.Name + "-before-" + time.Now().Format("20060102-150405-") + strings.ToLower(rand.Text()[:4])
	dir, err := engine.createVolume(ctx, spare, nil)
	if err != nil {
		return "", err
	}
	if err = archive.Read(ctx, files, dir); err == nil {
		_, err = io.Copy(io.Discard, files) // damaged files are reported after the archive's end
	}
	if err == nil {
		err = t.exchange(ctx, key, dir)
	}
	if err == nil && hasFiles(dir) {
		return spare, nil
	}
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w: run this as root", err)
	}
	return "", errors.Join(err, engine.removeVolume(context.WithoutCancel(ctx), spare))
}

// exchange swaps a directory with that of a volume, which it creates as Docker Compose would.
func (t *Target) exchange(ctx context.Context, key, dir string) error {
	config := t.has.model.Volumes[key]
	own := t.has.volumes[config.Name]
	err := t.has.checkStopped(ctx) // the copy may have taken long
	if err == nil && own == "" {
		labels := map[string]string{projectLabel: t.has.model.Name, volumeLabel: key}
		maps.Copy(labels, config.Labels)
		own, err = t.has.engine.createVolume(ctx, config.Name, labels)
	}
	if err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, dir, unix.AT_FDCWD, own, unix.RENAME_EXCHANGE); err != nil {
		return fmt.Errorf("exchange %s and %s: %w", dir, own, err)
	}
	return nil
}
