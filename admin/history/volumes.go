package history

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// Volume is that of a claim.
type Volume struct {
	Name             string
	Namespace, Claim string
	Capacity         int64
	Used             func() (int64, error)
	// Filled is set if Used looks at every file: how many bytes the whole file system holds, which costs nothing.
	// While that stays the same, Used is not called again.
	Filled func() (int64, error)
}

// When a volume that has to be walked is measured again: after its file system has changed by so many bytes, but not
// sooner than so long after the last time, nor for more than that share of the time.
const (
	noticeable             = 1 << 20
	walkAgain, walkShare   = 10 * time.Minute, 1000 // for the record
	askedAgain, askedShare = 5 * time.Second, 20    // for somebody who asks

	// measureWait is how long anybody waits for the volumes. After that the last sizes will do.
	measureWait = 2 * time.Second
)

// meter measures volumes, one after the other.
type meter struct {
	list func() []Volume
	log  *slog.Logger

	mu    sync.Mutex
	sizes map[string]size // by volume; replaced, never changed
	busy  chan struct{}   // closed when the round that is under way ends; nil: none is
}

// size is the last measurement of a volume.
type size struct {
	used, filled int64
	at           time.Time // zero: there was none
	took         time.Duration
	failed       bool
}

// due tells whether a volume is to be walked whose file system holds filled bytes now. walks is how long all
// volumes together took.
func (s size) due(filled int64, now time.Time, asked bool, walks time.Duration) bool {
	pause := max(walkAgain, walkShare*walks)
	if asked {
		pause = max(askedAgain, askedShare*walks)
	}
	changed := s.failed || max(filled-s.filled, s.filled-filled) >= noticeable
	return s.at.IsZero() || changed && now.Sub(s.at) >= pause
}

// levels are those of the claims here, as far as they are known.
func (m *meter) levels(ctx context.Context, asked bool) map[key]Level {
	all := m.list()
	if len(all) > 0 {
		ctx, cancel := context.WithTimeout(ctx, measureWait)
		defer cancel()
		select {
		case <-m.begin(all, asked):
		case <-ctx.Done():
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[key]Level{}
	for _, v := range all {
		if s, ok := m.sizes[v.Name]; ok && !s.failed {
			out[key{adminapi.UsageOfVolumes, "PersistentVolumeClaim", v.Namespace, v.Claim, disk}] = Level{s.used, v.Capacity}
		}
	}
	return out
}

// begin starts a round unless one is under way. A walk cannot be interrupted, and only reads: nobody has to wait for it.
func (m *meter) begin(all []Volume, asked bool) (done <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.busy == nil {
		m.busy = make(chan struct{})
		go m.round(all, m.sizes, asked)
	}
	return m.busy
}

func (m *meter) round(all []Volume, before map[string]size, asked bool) {
	var walks time.Duration
	for _, s := range before {
		walks += s.took
	}
	sizes := map[string]size{}
	for _, v := range all {
		sizes[v.Name] = m.measure(v, before[v.Name], asked, walks)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.busy)
	m.sizes, m.busy = sizes, nil
}

func (m *meter) measure(v Volume, last size, asked bool, walks time.Duration) size {
	next := size{at: time.Now()}
	var err error
	if v.Filled != nil {
		if next.filled, err = v.Filled(); err == nil && !last.due(next.filled, next.at, asked, walks) {
			return last
		}
	}
	if err == nil {
		next.used, err = v.Used()
	}
	if next.took, next.failed = time.Since(next.at), err != nil; next.failed && !last.failed {
		m.log.Warn("the size of a volume is not recorded", "volume", v.Name, "err", err)
	}
	return next
}
