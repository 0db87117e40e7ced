package monitor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/sitewire"
)

const (
	// lookTime bounds a look; answerTime bounds what a peer answers from memory.
	lookTime, answerTime = 5 * time.Second, 2 * time.Second
	// forever is how long ago a peer came back that was never away.
	forever = time.Duration(math.MaxInt64)
)

// judge looks at the site, and tells the others if that has brought news. People who ask at the same time share a look.
func (m *Monitor) judge(ctx context.Context, thorough bool) verdict {
	asked := time.Now()
	ctx = context.WithoutCancel(ctx) // a look that is broken off would find what is not so; it is bounded
	m.looking <- struct{}{}
	defer func() { <-m.looking }()
	current, settled := m.verdicts()
	if m.began.After(asked) {
		return current
	}
	if thorough {
		m.began = time.Now()
	}
	site, q := m.cfg.Site(), question{Thorough: thorough, Settled: settled.stamp(), Running: time.Since(m.started)}
	if current.Judge == m.cfg.Self && current.Quorum == (site.Leader != "") {
		q.Verdict = &current
	}
	s, newer := m.look(ctx, site, q)
	if current.Judge == "" || s.quorum && newer.after(settled) {
		current, m.tracker = settled, nil
		if newer.after(settled) {
			current = newer
		}
	}
	if m.tracker == nil || current.Judge != m.cfg.Self {
		m.tracker = trackerOf(current, s.now)
	}
	v := verdict{Judge: m.cfg.Self, Term: site.Term, Serial: current.Serial + 1, Quorum: s.quorum, At: s.wall, Problems: m.tracker.see(s)}
	if m.take(v) {
		go m.tell(ctx, site, "PUT verdict", v) // who does not hear it now does so with the next question
	}
	m.mu.Lock()
	m.due = time.Now().Add(min(every, cmp.Or(m.tracker.due(s.now), every)))
	m.mu.Unlock()
	signal(m.looked)
	return v
}

// look finds what is wrong now. newer is the latest verdict with a quorum that another peer has.
func (m *Monitor) look(ctx context.Context, site Site, q question) (s sight, newer verdict) {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	q.Copies = m.noteCopies(site, map[string]status.CopyTimes{m.cfg.Self: m.ownCopies()})
	replies := sync.OnceValue(func() map[string]reply { return m.ask(ctx, site, q) })
	go replies()
	s = sight{judge: m.cfg.Self, roster: site.Peers, peers: map[string]time.Duration{}}
	shared, quorum := m.cfg.Shared(ctx, func() Heard { return m.heard(site, replies()) })
	for _, p := range site.Peers {
		r, asked := replies()[p.Name]
		switch {
		case p.Witness && p.State == adminapi.Alive:
			s.peers[p.Name] = forever
		case !asked:
			s.peers[p.Name] = 0
		case r.err != nil:
			s.peers[p.Name], s.found = 0, append(s.found, unreported(p, r.err))
		default:
			s.peers[p.Name], s.found = max(r.Running, 1), append(s.found, r.Problems...)
			if r.New {
				s.peers[p.Name] = forever
			}
			if r.Settled != nil && r.Settled.after(newer) {
				newer = *r.Settled
			}
		}
	}
	s.found, s.quorum = append(s.found, shared...), quorum // of two with one ID the first counts, and a peer knows itself best
	s.now, s.wall = time.Since(m.started), time.Now().Truncate(time.Second)
	return s, newer
}

// unreported is the problem of a peer that lives and does not say how it is.
func unreported(p adminapi.PeerInfo, err error) adminwire.Problem {
	return adminwire.Problem{
		ID: adminwire.PeerID(p.Name, "report"), Early: adminwire.Hidden, Patience: time.Minute,
		What: fmt.Sprintf("peer %s is up, but does not report its health: %v", p.Name, err), Do: adminwire.ReadLog(p.Name),
	}
}

// reply is the answer of a peer, or why there is none.
type reply struct {
	answer
	err error
}

// ask gets the reports of the peers that live, this one's too.
func (m *Monitor) ask(ctx context.Context, site Site, q question) map[string]reply {
	return each(line(site), func(peer string) (r reply) {
		if peer == m.cfg.Self {
			r.Report = m.cfg.Own(ctx, q.Thorough)
		} else {
			r.err = m.call(ctx, lookTime-time.Second, peer, "POST report", q, &r.answer)
		}
		return r
	})
}

// heard sums up replies.
func (m *Monitor) heard(site Site, replies map[string]reply) Heard {
	h := Heard{Lacks: map[string]map[string]string{}, Announced: map[string]bool{}, Digests: map[string]Digest{}}
	h.LAN = map[string]*sitewire.Report{}
	copies := map[string]status.CopyTimes{}
	for peer, r := range replies {
		if r.err == nil {
			h.LAN[peer] = r.LAN
		}
		if r.err == nil && r.FullLeader {
			h.FullLeader = peer
		}
		h.Lacks[peer], h.Digests[peer], copies[peer] = r.Lacks, r.Digest, r.Copies
		m.noteRunning(peer, r.Running)
	}
	h.Copies = m.noteCopies(site, copies)
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.announced, func(_ string, at time.Time) bool { return time.Since(at) > longestWait })
	for peer := range m.announced {
		h.Announced[peer] = true
	}
	return h
}

// noteRunning forgets the farewell of a peer that has started since. 0: it has not said how long it runs.
func (m *Monitor) noteRunning(peer string, running time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if running > 0 && running < time.Since(m.announced[peer]) {
		delete(m.announced, peer)
	}
}

// Farewell tells the others that this peer stops on purpose, so that they give it the time of a reboot.
func (m *Monitor) Farewell(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	m.tell(ctx, m.cfg.Site(), "POST farewell", m.cfg.Self)
}

// tell sends something to all other peers that live.
func (m *Monitor) tell(ctx context.Context, site Site, request string, body any) {
	for peer, err := range each(m.others(site), func(peer string) error { return m.call(ctx, answerTime, peer, request, body, nil) }) {
		if err != nil {
			m.cfg.Log.Debug("a peer was not told of problems", "peer", peer, "request", request, "err", err)
		}
	}
}

func (m *Monitor) others(site Site) []string {
	return slices.DeleteFunc(line(site), func(peer string) bool { return peer == m.cfg.Self })
}

// each calls f for all peers at once, and waits for the results.
func each[T any](peers []string, f func(peer string) T) map[string]T {
	results := make([]T, len(peers))
	var calls sync.WaitGroup
	for i, peer := range peers {
		calls.Go(func() { results[i] = f(peer) })
	}
	calls.Wait()
	all := map[string]T{}
	for i, peer := range peers {
		all[peer] = results[i]
	}
	return all
}
