package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/rundigitalplatform/rookery/backup/restore"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/internal/restorepoint"
)

const (
	// catalogTime is how long a list of restore points waits for backups, as on a NAS that hangs.
	catalogTime = 8 * time.Second
	// readingTime bounds the reading that goes on after that.
	readingTime = 10 * time.Minute
)

// catalog remembers which claims the backups have: finding that out decrypts the beginning of each file.
type catalog struct {
	reading singleflight.Group
	indexes map[backupFile]restore.Index // belongs to the one reading that is under way
}

// backupFiles returns this cluster's backups in backup-to, and says which cannot be read.
func (s *Server) backupFiles(ctx context.Context) ([]restorepoint.BackupFile, []string) {
	result := s.catalog.reading.DoChan("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readingTime)
		defer cancel()
		return s.readCatalog(ctx)
	})
	var files []restorepoint.BackupFile
	err := errors.New("they are still being read; try again in a moment")
	select {
	case read := <-result:
		files, err = read.Val.([]restorepoint.BackupFile), read.Err
	case <-time.After(catalogTime):
	}
	if err != nil {
		return files, []string{fmt.Sprintf("Not all backups in %s are listed: %s.", s.cfg.Backups.To, printable.Short(err.Error(), 500))}
	}
	return files, nil
}

func (s *Server) readCatalog(ctx context.Context) (all []restorepoint.BackupFile, unread error) {
	list, err := s.backups(ctx)
	switch {
	case err != nil:
		return nil, err
	case list.Error != "":
		return nil, errors.New(list.Error)
	case list.WriteOnly:
		return nil, errors.New("the peers have only their public key; `rookery backup restore --key-file` reads them")
	}
	known := map[backupFile]restore.Index{}
	for _, f := range slices.DeleteFunc(list.Items, func(f backupFile) bool { return f.Foreign }) {
		saved, cached := s.catalog.indexes[f]
		if !cached {
			if saved, err = s.file(f.Name).Index(ctx); err != nil {
				unread = errors.Join(unread, fmt.Errorf("%s: %w", f.Name, err))
				continue
			}
		}
		known[f] = saved
		all = append(all, restorepoint.BackupFile{
			Name: f.Name, Place: list.To, Made: f.Made, Scheduled: f.Scheduled, Claims: saved.Claims, Unsettled: saved.Unsettled,
		})
	}
	s.catalog.indexes = known
	return all, unread
}
