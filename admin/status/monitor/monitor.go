// Package monitor follows the problems of the site over time, so that they are the same on every peer, have a beginning
// and an end, and are known when nobody asks. One peer, the judge, looks at the site and asks the others what only they
// can see; it tells them its verdict. docs/design/problems.md has the rules.
//
// What a problem is, package status decides. Package peer wires both; alerts, metrics and `rookery status` read from here.
package monitor

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/sitewire"
)

const (
	// every is the pause between two looks at a site in which nothing is pending.
	every = 15 * time.Second
	// deserted is how long a peer hears from no judge before it judges itself.
	deserted = 3 * every
)

// Site is who is there, as this peer sees it.
type Site struct {
	Peers  []adminapi.PeerInfo
	Leader string // empty: there is none
	Term   uint64
}

// Heard is what the peers have said of themselves.
type Heard struct {
	// Lacks is by peer, as in their [Report].
	Lacks map[string]map[string]string
	// Announced are the peers that said that they stop, and have not come back.
	Announced map[string]bool
	Digests   map[string]Digest           // by peer
	Copies    map[string]status.CopyTimes // by primary, also one that has failed since
	// LAN is by peer, of those that have answered, as in their [Report].
	LAN map[string]*sitewire.Report
	// FullLeader is the peer whose [Report] says that it is; "": none does.
	FullLeader string
}

// Digest is the hash of a peer's state at a revision; zero: it is not known.
type Digest struct {
	Revision int64  `json:"revision"`
	Sum      string `json:"sum"`
}

// Config is what a monitor needs. All but Lags is required.
type Config struct {
	Self string
	// File keeps the history. It is written only when a problem is raised, has news or ends.
	File string
	// Site answers from memory. Changed gets a value when a peer dies or comes back.
	Site    func() Site
	Changed <-chan struct{}
	// Own finds what only this peer can see; thorough: a person waits for it, and nothing old will do.
	Own func(ctx context.Context, thorough bool) Report
	// Shared finds what any peer can see, and whether there is a quorum. heard blocks until the peers have answered.
	Shared func(ctx context.Context, heard func() Heard) (found []adminwire.Problem, quorum bool)
	// Lags are the ages of the copies of this peer's volumes, by volume and peer, from memory.
	Lags func() map[string]map[string]time.Duration
	// Remote tells how to reach a peer.
	Remote func(ctx context.Context, peer string) (*url.URL, http.RoundTripper, error)
	Log    *slog.Logger
}

// Report is what a peer says of itself.
type Report struct {
	Problems []adminwire.Problem `json:"problems,omitempty"`
	// Lacks has, by "namespace/name" of a pod of another peer, why this one could not start it without a registry.
	Lacks map[string]string `json:"lacks,omitempty"`
	// Running is how long its daemon has run. New: it has joined with this start, so nothing was there before.
	Running time.Duration `json:"running"`
	New     bool          `json:"new,omitempty"`
	Digest  Digest        `json:"digest,omitzero"`
	// LAN is nil if it answers for no addresses there.
	LAN *sitewire.Report `json:"lan,omitempty"`
	// FullLeader: it leads, and refuses changes for lack of room.
	FullLeader bool `json:"fullLeader,omitempty"`
}

// verdict is the problems of the site after one look.
type verdict struct {
	Judge    string              `json:"judge"`
	Term     uint64              `json:"term"`
	Serial   uint64              `json:"serial"` // rises with each look, also over a change of the judge
	Quorum   bool                `json:"quorum"`
	At       time.Time           `json:"at"`
	Problems []adminwire.Problem `json:"problems,omitempty"`
}

func (v verdict) after(other verdict) bool {
	return v.Term > other.Term || v.Term == other.Term && v.Serial > other.Serial
}

// differs tells whether two verdicts differ in more than their words, or in a story.
func (v verdict) differs(other verdict) bool {
	return v.Judge != other.Judge || v.Quorum != other.Quorum || !slices.EqualFunc(v.Problems, other.Problems, func(a, b adminwire.Problem) bool {
		return a.ID == b.ID && a.Severity == b.Severity && a.Pending == b.Pending && a.Ended.IsZero() == b.Ended.IsZero() &&
			a.Story == b.Story
	})
}

// Monitor is one peer's. Make it with [New]. All methods may be called concurrently.
type Monitor struct {
	cfg     Config
	started time.Time
	changed chan struct{}
	looked  chan struct{} // somebody has had this peer look, so that another time may be due
	history *history

	looking chan struct{} // holds a value during a look; it guards what follows
	tracker tracker
	began   time.Time // of the last thorough look

	mu        sync.Mutex
	current   verdict                     // zero: there was none since the start
	settled   verdict                     // the last one that was made with a quorum
	first     string                      // in line
	told      time.Time                   // when a judge told this peer last, or first became so
	due       time.Time                   // of the next look, if this peer judges
	announced map[string]time.Time        // when peers said that they stop
	copies    map[string]status.CopyTimes // by primary; never changed in place
}

// New reads the history. If that is damaged, it says so in the log and begins a new one.
func New(cfg Config) *Monitor {
	m := &Monitor{
		cfg: cfg, started: time.Now(), told: time.Now(), announced: map[string]time.Time{},
		changed: make(chan struct{}, 1), looked: make(chan struct{}, 1), looking: make(chan struct{}, 1),
	}
	var err error
	if m.history, m.settled, err = openHistory(cfg.File); err != nil {
		cfg.Log.Warn("the history of problems begins anew", "err", err)
	}
	return m
}

// Run looks at the site whenever this peer is the judge, until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	for wait := time.Second; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-m.looked:
			m.mu.Lock()
			wait = time.Until(m.due)
			m.mu.Unlock()
		case <-m.cfg.Changed:
			wait = time.Second
		case <-time.After(wait):
			if wait = every; m.judges(m.cfg.Site()) {
				m.judge(ctx, false)
			}
		}
	}
}

// line is the peers in the order in which they judge: the leader, then those that live, by name.
func line(site Site) (names []string) {
	for _, p := range site.Peers {
		if !p.Witness && (p.State == adminapi.Alive || p.State == adminapi.Suspect) {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	if i := slices.Index(names, site.Leader); i > 0 {
		names = slices.Insert(slices.Delete(names, i, i+1), 0, site.Leader)
	}
	return names
}

func (m *Monitor) judges(site Site) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if names := line(site); len(names) > 0 && names[0] != m.first {
		m.first, m.told = names[0], time.Now()
	}
	return m.first == m.cfg.Self || time.Since(m.told) > deserted
}

// Status has the judge look now, and returns what lasts. If the judge does not answer, this peer looks itself.
func (m *Monitor) Status(ctx context.Context) (problems, remarks []adminwire.Problem) {
	for _, p := range m.fresh(ctx).Problems {
		switch {
		case !p.Ended.IsZero():
		case p.Severity == adminwire.Remark:
			remarks = append(remarks, p)
		default:
			problems = append(problems, p)
		}
	}
	return problems, remarks
}

func (m *Monitor) fresh(ctx context.Context) (v verdict) {
	site := m.cfg.Site()
	if names := line(site); len(names) > 0 && names[0] != m.cfg.Self {
		err := m.call(ctx, lookTime+answerTime, names[0], "POST look", nil, &v)
		if err == nil {
			return v
		}
		m.cfg.Log.Debug("the judge of problems did not answer", "peer", names[0], "err", err)
	}
	return m.lookNow(ctx)
}

// lookNow is a look for a person. That of a peer which is not the judge has no effect.
func (m *Monitor) lookNow(ctx context.Context) verdict {
	site := m.cfg.Site()
	if m.judges(site) {
		return m.judge(ctx, true)
	}
	current, settled := m.verdicts()
	s, _ := m.look(ctx, site, question{Thorough: true, Settled: settled.stamp()})
	return verdict{Problems: trackerOf(current, s.now).see(s)}
}

// Problems are those that are raised, from memory; they are without pending ones and remarks. known is false until
// there was a verdict.
func (m *Monitor) Problems() (problems []adminwire.Problem, known bool) {
	problems, known = m.WithEndings()
	return slices.DeleteFunc(problems, func(p adminwire.Problem) bool { return p.Ends != "" }), known
}

// WithEndings is [Monitor.Problems], and the remarks that tell how some have ended.
func (m *Monitor) WithEndings() (problems []adminwire.Problem, known bool) {
	current, _ := m.verdicts()
	for _, p := range current.Problems {
		if raised(p) || p.Ends != "" {
			p.Ended = time.Time{}
			problems = append(problems, p)
		}
	}
	return problems, current.Judge != ""
}

// Changed gets a value when [Monitor.Problems] may have changed. It is for one reader.
func (m *Monitor) Changed() <-chan struct{} { return m.changed }

func (m *Monitor) verdicts() (current, settled verdict) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current, m.settled
}

// take makes a verdict this peer's, and tells whether it is news.
func (m *Monitor) take(v verdict) (news bool) {
	m.mu.Lock()
	if v.Judge == m.current.Judge && v.Quorum && m.current.after(v) { // overtaken on its way
		m.mu.Unlock()
		return false
	}
	news, m.current = v.differs(m.current), v
	if v.Quorum {
		m.settled = v
	}
	m.mu.Unlock()
	if err := m.history.record(v); err != nil {
		m.cfg.Log.Warn("the history of problems is not written, trying again", "err", err)
	}
	if news {
		signal(m.changed)
	}
	return news
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
