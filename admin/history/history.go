// Package history remembers a day of what a peer, its workloads and its claims have used, in bounded memory, and adds
// up what several peers remember. It writes nothing. Package peer supplies the counters, package admin/adminapi asks.
//
// Minutes are counted by the monotonic clock. The wall clock only chooses the second at which a sample is taken, so
// that peers whose clocks agree sample together and a pod that moves is not counted twice.
package history

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// Reading is the state of a machine's counters.
type Reading struct {
	CPU        time.Duration // all processor time so far
	Cores      int
	Memory     Level
	Disk       Level // zero: not known
	Containers []Container
}

// Level is how many bytes are used of how many.
type Level struct{ Used, Capacity int64 }

// Container is the counters of one that runs.
type Container struct {
	ID       string
	Workload Workload
	CPU      time.Duration // since it started
	Memory   int64
	Adopted  bool // it is older than the recorder, so its first counter says nothing of the last minute
}

// Config is what a [Recorder] needs; all but Neighbour and Fetch is required.
type Config struct {
	Peer string
	// Read is called once a minute and when somebody asks, one call at a time. It has to be cheap. With an error, what
	// the reading has is still recorded, unless it has no cores.
	Read    func(context.Context) (Reading, error)
	Volumes func() []Volume // whose files are on this peer
	Log     *slog.Logger
	// Neighbour names the peer whose samples this one copies; "": none. Fetch is [adminapi.Client.Samples].
	Neighbour func() string
	Fetch     func(ctx context.Context, peer string, since, back time.Duration) ([]adminapi.Track, error)
}

// Recorder samples one peer. Its methods may be called concurrently.
type Recorder struct {
	cfg     Config
	volumes *meter
	wall    func() time.Time
	turn    sync.Mutex // held while counters are read; it guards rates
	rates   rates

	mu      sync.Mutex
	store   store
	copied  copied
	began   time.Time // when minute 0 was; zero: none was sampled
	minute  int       // of the last sample
	sampled time.Time // when that was
	failure error
}

// New returns a recorder that samples nothing until [Recorder.Run].
func New(cfg Config) *Recorder {
	return &Recorder{cfg: cfg, wall: time.Now, volumes: &meter{list: cfg.Volumes, log: cfg.Log}}
}

// Run samples until ctx ends.
func (r *Recorder) Run(ctx context.Context) error {
	r.measure(ctx, false, true) // counters to begin with
	for {
		now := r.wall()
		pause := now.Truncate(time.Minute).Add(time.Minute).Sub(now)
		if pause < time.Minute/4 { // just started, or the clock was set
			pause += time.Minute
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
			if r.sample(ctx); r.cfg.Neighbour != nil {
				r.copyNeighbour(ctx)
			}
		}
	}
}

// Err is why the counters could not be read the last time; nil: they could.
func (r *Recorder) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure
}

func (r *Recorder) sample(ctx context.Context) {
	now := time.Now()
	values, _ := r.measure(ctx, false, true)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.began.IsZero() {
		r.began, r.minute = now.Add(-adminapi.UsageKept), keptMinutes // the day before is for the neighbour's past
	} else {
		r.minute = nextMinute(r.minute, now.Sub(r.began))
	}
	r.sampled = now
	r.store.put(r.minute, values)
}

// nextMinute numbers a sample that is taken so long after that of minute 0. It is the next one unless that is far off:
// a clock that was set shifts the samples by up to half a minute, which must leave no gaps.
func nextMinute(last int, elapsed time.Duration) int {
	if (elapsed - time.Duration(last+1)*time.Minute).Abs() < 45*time.Second {
		return last + 1
	}
	return max(last, wholeMinutes(elapsed))
}

func wholeMinutes(d time.Duration) int { return int(d.Round(time.Minute) / time.Minute) }

// measure returns what is used now, and what there is of it. keep: the next rates are counted from here.
func (r *Recorder) measure(ctx context.Context, claimsAsked, keep bool) (values, capacities map[key]float32) {
	values, capacities = map[key]float32{}, map[key]float32{}
	r.turn.Lock()
	reading, err := r.cfg.Read(ctx)
	if reading.Cores > 0 {
		r.rates.translate(r.cfg.Peer, reading, time.Now(), keep, values, capacities)
	}
	r.turn.Unlock()
	if ctx.Err() == nil {
		r.note(err)
	}
	for claim, level := range r.volumes.levels(ctx, claimsAsked) {
		values[claim], capacities[claim] = float32(level.Used), float32(level.Capacity)
	}
	return values, capacities
}

// note logs a failure when it begins, not every minute.
func (r *Recorder) note(err error) {
	r.mu.Lock()
	begins := r.failure == nil && err != nil
	r.failure = err
	r.mu.Unlock()
	if begins {
		r.cfg.Log.Warn("not all usage is recorded", "err", err)
	}
}

// Tracks implements the Usage of [adminapi.History].
func (r *Recorder) Tracks(ctx context.Context, q adminapi.UsageQuery, back time.Duration) []adminapi.Track {
	asked := time.Now()
	var now, capacities map[key]float32
	if !q.Sampled {
		now, capacities = r.measure(ctx, q.Of == "" || q.Of == adminapi.UsageOfVolumes, false)
	}
	minutes, _ := span(q)
	out := []adminapi.Track{}
	add := func(k key, values []float32) {
		t := adminapi.Track{Of: k.of, Kind: k.kind, Namespace: k.namespace, Name: k.name, Metric: k.metric, Capacity: capacities[k]}
		if v, ok := now[k]; ok {
			t.Now = &v
		}
		if t.Skip, t.Minutes = pack(values); t.Now != nil || len(t.Minutes) > 0 {
			out = append(out, t)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.minute - wholeMinutes(back-asked.Sub(r.sampled))
	for k, t := range r.store.tracks {
		if k.matches(q) {
			add(k, t.read(last, minutes))
		}
	}
	for k, t := range r.copied.tracks {
		if original, _ := k.origin(); !q.Sampled && original.matches(q) {
			add(k, t.read(last, minutes))
		}
	}
	for k := range now {
		if r.store.tracks[k] == nil && k.matches(q) {
			add(k, nil)
		}
	}
	return out
}

func (k key) matches(q adminapi.UsageQuery) bool {
	return (q.Of == "" || q.Of == k.of) && (q.Name == "" || q.Name == k.name) &&
		(q.Namespace == "" || q.Namespace == k.namespace || k.of == adminapi.UsageOfNodes)
}
