package storage

import (
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// lineage tells a cluster's own backups from those of a copy. A cluster that was restored from one of them has the same
// ID and destination, and another series: see [backup.SeriesKey].
type lineage struct {
	series string    // this cluster's; "": it was never restored
	since  time.Time // of its oldest scheduled backup; zero: there is none
}

// lineage is that of this cluster, whose destination has these files.
func (s *Server) lineage(files []backupFile) (l lineage) {
	if s.cfg.Series != nil {
		l.series = s.cfg.Series()
	}
	for _, f := range files {
		if f.Scheduled && backup.SeriesOf(f.Name) == l.series && (l.since.IsZero() || f.Made.Before(l.since)) {
			l.since = f.Made
		}
	}
	return l
}

// excludes reports whether a backup of a series is certainly not this cluster's. A restored cluster takes the backups
// from before its own series for those of the cluster that it continues.
func (l lineage) excludes(series string, made time.Time) bool {
	return series != l.series && (l.series == "" || !l.since.IsZero() && made.After(l.since))
}
