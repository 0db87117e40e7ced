package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// catalogTime is how long a list of restore points waits for backups, as on a NAS that hangs.
	catalogTime = 8 * time.Second
	// readingTime bounds the reading that goes on after that.
	readingTime = 10 * time.Minute
)

// catalog remembers which claims the backups have: finding that out decrypts the beginning of each file.
type catalog struct {
	reading singleflight.Group // by destination, so that one that hangs does not hold up the next
	indexes atomic.Value       // a map[backupFile]restore.Index, which is replaced and never changed
}

// backupFiles returns this cluster's good backups at their destination, and says which cannot be read.
func (s *Server) backupFiles(ctx context.Context) ([]restorepoint.BackupFile, []string) {
	to, err := s.settings()
	if err != nil {
		return nil, []string{fmt.Sprintf("No backups are listed: %v.", err)}
	}
	result := s.catalog.reading.DoChan(to.To, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readingTime)
		defer cancel()
		return s.readCatalog(ctx, to)
	})
	var files []restorepoint.BackupFile
	err = errors.New("they are still being read; try again in a moment")
	select {
	case read := <-result:
		files, err = read.Val.([]restorepoint.BackupFile), read.Err
	case <-time.After(catalogTime):
	}
	if err != nil {
		return files, []string{fmt.Sprintf("Not all backups in %s are listed: %s.", to.To, printable.Short(err.Error(), 500))}
	}
	return files, nil
}

func (s *Server) readCatalog(ctx context.Context, to schedule.Settings) (all []restorepoint.BackupFile, unread error) {
	list, err := s.backups(ctx, to)
	switch {
	case err != nil:
		return nil, err
	case list.Error != "":
		return nil, errors.New(list.Error)
	}
	earlier, _ := s.catalog.indexes.Load().(map[backupFile]restore.Index)
	known := map[backupFile]restore.Index{}
	own := s.lineage(list.Items)
	for _, f := range slices.DeleteFunc(list.Items, func(f backupFile) bool { return f.Foreign || f.Damaged }) {
		saved, cached := earlier[f]
		if !cached {
			if saved, err = fileIn(to, f.Name).Index(ctx); err != nil {
				unread = cmp.Or(unread, fmt.Errorf("%s: %w", f.Name, err)) // the others most likely have the same reason
				continue
			}
		}
		known[f] = saved
		if saved.Series != "" && own.excludes(saved.Series, f.Made) { // the name of a manual backup does not tell
			continue
		}
		all = append(all, restorepoint.BackupFile{
			Name: f.Name, Place: list.To, Made: f.Made, Scheduled: f.Scheduled, Claims: saved.Claims, Unsettled: saved.Unsettled,
		})
	}
	s.catalog.indexes.Store(known)
	if list.WriteOnly && unread != nil {
		unread = errors.New("the peers have only their public key; `rookery backup restore --key-file` reads them")
	}
	return all, unread
}
