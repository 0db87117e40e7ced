package adminapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster"
)

// History is what one peer remembers. The server asks the other peers for theirs.
type History struct {
	// Usage has the minutes that q selects. The last is the one nearest to back ago.
	Usage func(ctx context.Context, q UsageQuery, back time.Duration) []Track
	// Sum makes the site's answer of the peers' tracks.
	Sum       func(q UsageQuery) UsageSum
	Crashes   func(CrashQuery) []Crash
	Diagnosis func(context.Context) Diagnosis
}

// UsageSum adds up the tracks of several peers. It is used by one goroutine at a time.
type UsageSum interface {
	Add(peer string, tracks []Track)
	Usage() Usage
}

// Track is one metric of one series, as one peer has measured it.
type Track struct {
	Of        string   `json:"of"` // its group
	Kind      string   `json:"kind"`
	Namespace string   `json:"namespace,omitempty"`
	Name      string   `json:"name"`
	Metric    string   `json:"metric"` // cpu, memory or disk
	Now       *float32 `json:"now,omitempty"`
	Capacity  float32  `json:"capacity,omitempty"`
	Skip      int      `json:"skip,omitempty"`    // so many of the newest minutes have no value
	Minutes   []byte   `json:"minutes,omitempty"` // the others, newest first: float32, little endian; NaN: no value
}

// Diagnosis is what a peer tells of itself for a report, without the credentials of its configuration.
type Diagnosis struct {
	Versions  map[string]string `json:"versions"`
	Clock     time.Time         `json:"clock"`
	Settings  map[string]string `json:"settings"` // those that were set, by flag, environment or file
	Log       string            `json:"log"`      // the end of the daemon's
	LogSource string            `json:"logSource,omitempty"`
	LogError  string            `json:"logError,omitempty"` // why there is none
}

const (
	historyWait   = 8 * time.Second  // for one peer's answer
	diagnosisWait = 30 * time.Second // a journal on an SD card is slow
	askedAtOnce   = 8                // peers: each answer may have some megabytes
)

func (s *Server) handleHistory(mux *http.ServeMux) {
	for path, answer := range map[string]func(*http.Request) (any, error){
		"usage": s.usage, "usage/self": s.ownUsage, "crashes": s.crashes, "crashes/self": s.ownCrashes, "diagnoses/{peer}": s.diagnosis,
	} {
		mux.HandleFunc("GET "+adminwire.Prefix+path, func(w http.ResponseWriter, r *http.Request) {
			v, err := answer(r)
			s.reply(w, v, err)
		})
	}
}

func (s *Server) usage(r *http.Request) (any, error) {
	q, err := ParseUsageQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	return s.Usage(r.Context(), q), nil
}

// Usage adds up what all peers have measured. It tells each how long ago the last minute was, not when: their clocks
// need not agree.
func (s *Server) Usage(ctx context.Context, q UsageQuery) Usage {
	// Half a minute later every peer has the sample that is nearest to it.
	now := time.Now()
	end := now.Add(-time.Minute / 2).Truncate(time.Minute)
	back := func() time.Duration { return now.Sub(end) + time.Since(now) }
	sum := s.History.Sum(q)
	missing := gather(ctx, s, sum.Add,
		func(ctx context.Context) []Track { return s.History.Usage(ctx, q, back()) },
		func() string {
			return "usage/self?" + q.Values().Encode() + "&back=" + url.QueryEscape(back().String())
		})
	out := sum.Usage()
	out.End, out.Missing = end, missing
	return out
}

func (s *Server) ownUsage(r *http.Request) (any, error) {
	v := r.URL.Query()
	back, err := time.ParseDuration(v.Get("back"))
	if err != nil {
		return nil, requestError("back has to be a duration such as 45s")
	}
	v.Del("back")
	v.Del("sampled")
	q, err := ParseUsageQuery(v)
	if err != nil {
		return nil, err
	}
	q.Sampled = r.URL.Query().Has("sampled")
	return s.History.Usage(r.Context(), q, back), nil
}

func (s *Server) crashes(r *http.Request) (any, error) {
	q, err := ParseCrashQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	return s.Crashes(r.Context(), q), nil
}

// Crashes are those that all peers remember.
func (s *Server) Crashes(ctx context.Context, q CrashQuery) Crashes {
	out := Crashes{Items: []Crash{}}
	out.Missing = gather(ctx, s, func(_ string, some []Crash) { out.Items = append(out.Items, some...) },
		func(context.Context) []Crash { return s.History.Crashes(q) },
		func() string { return "crashes/self?" + q.encode() })
	slices.SortFunc(out.Items, func(a, b Crash) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Count, a.Count), cmp.Compare(a.ID, b.ID))
	})
	return out
}

func (s *Server) ownCrashes(r *http.Request) (any, error) {
	q, err := ParseCrashQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	return s.History.Crashes(q), nil
}

func (s *Server) diagnosis(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), diagnosisWait)
	defer cancel()
	for _, p := range s.Peers() {
		switch {
		case p.Name != r.PathValue("peer"):
		case p.Self:
			return s.History.Diagnosis(ctx), nil
		default:
			var d Diagnosis
			err := s.askPeer(ctx, p, "diagnoses/"+url.PathEscape(p.Name), &d)
			return d, err
		}
	}
	return nil, fmt.Errorf("%s: %w", r.PathValue("peer"), cluster.ErrNoPeer)
}

// Diagnosis asks for that of any peer.
func (c *Client) Diagnosis(ctx context.Context, peer string) (d Diagnosis, err error) {
	err = c.Get(ctx, "diagnoses/"+url.PathEscape(peer), &d)
	return d, err
}

// gather passes the answers of all peers that run pods to add, one at a time, and returns the peers that gave none.
func gather[T any](ctx context.Context, s *Server, add func(peer string, answer T), own func(context.Context) T, path func() string) (missing []Silent) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	turns := make(chan struct{}, askedAtOnce)
	for _, p := range s.Peers() {
		if p.Witness {
			continue
		}
		turns <- struct{}{}
		asking.Go(func() {
			defer func() { <-turns }()
			ctx, cancel := context.WithTimeout(ctx, historyWait)
			defer cancel()
			var answer T
			var err error
			if p.Self {
				answer = own(ctx)
			} else {
				err = s.askPeer(ctx, p, path(), &answer)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missing = append(missing, Silent{p.Name, err.Error()})
			} else {
				add(p.Name, answer)
			}
		})
	}
	asking.Wait()
	slices.SortFunc(missing, func(a, b Silent) int { return cmp.Compare(a.Peer, b.Peer) })
	return missing
}

// askPeer reads another peer's answer. The error says in the user's words why there is none.
func (s *Server) askPeer(ctx context.Context, p PeerInfo, path string, into any) error {
	switch {
	case p.Witness:
		return errors.New("it is a witness, which only votes; `journalctl -u rookery` there shows its log")
	case p.State == Dead || p.State == Left || p.State == Joining:
		return fmt.Errorf("it is away (%s)", p.State)
	}
	c, err := s.peer(p.Name)
	if err != nil {
		return err
	}
	if err = c.Get(ctx, path, into); errors.Is(err, context.DeadlineExceeded) {
		return errors.New("it did not answer in time")
	}
	return err
}
