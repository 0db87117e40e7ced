package folders

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/peer/internal/filesync"
)

// pair returns the two sides of a single file. The caller closes its Dir.
func (m *Manager) pair(r *record) (filesync.Pair, error) {
	dir, err := openParent(r.Path)
	keep := func() (*os.File, error) {
		name, err := r.nextKept()
		if err != nil {
			return nil, err
		}
		return create(dir, name)
	}
	return filesync.Pair{
		Dir: dir, Name: filepath.Base(r.Path), Namespace: r.Namespace, Claim: r.Claim, Volumes: m.cfg.Files, Keep: keep,
	}, err
}

func (w *worker) syncFile(ctx context.Context) error {
	pair, err := w.pair(w.record)
	if err != nil {
		return fmt.Errorf("%w: if its project was moved, run `rookery compose up -d` there", err)
	}
	defer pair.Dir.Close()
	for range tries {
		if w.record.Base, err = pair.Sync(ctx, w.record.Base); !errors.Is(err, filesync.ErrBusy) {
			break
		}
	}
	return errors.Join(err, w.record.save())
}

// awaitFile returns when a side may have changed, or ctx ends.
func (m *Manager) awaitFile(ctx context.Context, r *record) {
	if pair, err := m.pair(r); err == nil { // else the next step says why not
		defer pair.Dir.Close()
		pair.Await(ctx, r.Base)
	}
}
