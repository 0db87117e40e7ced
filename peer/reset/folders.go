package reset

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/rundigitalplatform/rookery/internal/compose/folders"
	"github.com/rundigitalplatform/rookery/internal/objects/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/btrfs"
	"github.com/rundigitalplatform/rookery/volume/plain"
)

// ReleaseFolders makes the machine's live folders ordinary ones, with the newest data that can be reached, and says so
// on cfg.Out. The pods have to have ended. Idempotent.
func ReleaseFolders(ctx context.Context, cfg Config) error {
	dir, err := cfg.dir()
	if err != nil {
		return err
	}
	local := &localVolumes{dir: replicated(dir), log: cfg.Log}
	err = folders.Offline{Machine: folder.Machine(cfg.DataDir), Program: cfg.Mount, Local: local.newest, Out: cfg.Out}.Release(ctx)
	if pool, is := local.store.(*btrfs.Store); is {
		err = errors.Join(err, pool.Close(), unmount(dir))
	}
	return err
}

// localVolumes opens the store of replicated volumes when it is first needed.
type localVolumes struct {
	dir   string
	log   *slog.Logger
	store interface {
		volume.Snapshotter
		Find(name, snapshot string) (string, error)
	}
}

// newest implements [folders.Offline.Local].
func (l *localVolumes) newest(name string) (dir string, taken time.Time, err error) {
	switch _, unused := os.Stat(l.dir); {
	case errors.Is(unused, fs.ErrNotExist):
		return "", taken, nil
	case l.store != nil:
	case plain.Used(l.dir):
		l.store, err = plain.Open(plain.Config{Dir: l.dir})
	default:
		l.store, err = btrfs.Open(btrfs.Config{Dir: l.dir, Log: l.log})
	}
	if err != nil {
		l.store = nil
		return "", taken, err
	}
	if dir, err = l.store.Path(name); !errors.Is(err, volume.ErrMissing) {
		return dir, taken, err
	}
	all, err := l.store.Snapshots(name)
	if err != nil || len(all) == 0 {
		return "", taken, err
	}
	last := all[len(all)-1]
	dir, err = l.store.Find(name, last.ID)
	return dir, last.Taken, err
}
