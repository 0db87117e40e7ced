package monitor

import (
	"time"

	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

// ownCopies is when the copies of this peer's volumes were last current.
func (m *Monitor) ownCopies() status.CopyTimes {
	if m.cfg.Lags == nil {
		return nil
	}
	now, times := time.Now(), status.CopyTimes{}
	for volume, lags := range m.cfg.Lags() {
		times[volume] = map[string]time.Time{}
		for peer, lag := range lags {
			times[volume][peer] = now.Add(-lag).Truncate(time.Second)
		}
	}
	return times
}

// noteCopies takes in what primaries have said, and returns all that is known, by primary. Of a peer that has failed
// the last report stays: an unfit one still answers, without the volumes that have left it.
func (m *Monitor) noteCopies(site Site, news map[string]status.CopyTimes) map[string]status.CopyTimes {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := map[string]status.CopyTimes{}
	for _, p := range site.Peers {
		if times := news[p.Name]; len(times) > 0 && p.Fitness != fitness.Unfit {
			next[p.Name] = times
		} else if times, known := m.copies[p.Name]; known {
			next[p.Name] = times
		}
	}
	m.copies = next
	return next
}
