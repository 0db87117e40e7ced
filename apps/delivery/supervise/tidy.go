package supervise

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Tidy removes the directories of deleted Sources from this peer, until ctx ends.
func (s *Supervisor) Tidy(ctx context.Context) error {
	return raftstore.OnChange(ctx, s.cfg.Store, []string{prefix}, func(ctx context.Context, changes <-chan struct{}) error {
		var retry <-chan time.Time
		for failed := 0; ; {
			select {
			case <-ctx.Done():
				return nil
			case <-changes:
			case <-retry:
			}
			err := s.removeOrphans()
			if retry = nil; err == nil {
				failed = 0
				continue
			}
			if failed == 1 { // the first try may meet the run that is being killed
				s.cfg.Log.Warn("the files of a deleted Source cannot be removed, which is tried again", "err", err)
			}
			retry, failed = time.After(backoff.Delay(failed, time.Second, time.Hour)), failed+1
		}
	})
}

func (s *Supervisor) removeOrphans() error {
	dirs, err := os.ReadDir(s.cfg.Dir) // before the list, so that a new Source is in it if its directory is here
	if len(dirs) == 0 {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	sources, err := s.list()
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if !slices.ContainsFunc(sources, func(source stored) bool { return string(source.UID) == dir.Name() }) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.cfg.Dir, dir.Name())))
		}
	}
	return err
}
