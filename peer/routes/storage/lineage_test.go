package storage

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

func TestBackupsOfACopyAreNoRestorePoints(t *testing.T) {
	dir := t.TempDir()
	for day, made := range []struct {
		series    string
		scheduled bool
	}{{"", true}, {"aaaa", true}, {"", true}, {"bbbb", true}, {"bbbb", false}, {"aaaa", false}, {"", false}} {
		b := backuptest.New(t, "db")
		b.Made, b.Series, b.Scheduled = time.Date(2026, 1, 1+day, 0, 0, 0, 0, time.UTC), made.series, made.scheduled
		data, err := os.ReadFile(backuptest.Store(t, b))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, b.Name(nil)), data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	// That of day 7 may be a manual one of an earlier version.
	for series, want := range map[string][]int{"": {7, 3, 1}, "aaaa": {7, 6, 2, 1}, "cccc": {7, 6, 5, 4, 3, 2, 1}} {
		s := newSite(t)
		s.cfg.Series = func() string { return series }
		files, err := s.readCatalog(t.Context(), schedule.Settings{To: dir, Store: blobstore.Directory(dir)})
		var days []int
		for _, f := range files {
			days = append(days, f.Made.Day())
		}
		if err != nil || !slices.Equal(days, want) {
			t.Errorf("the cluster of series %q has those of the days %v, want %v: %v", series, days, want, err)
		}
	}
}
