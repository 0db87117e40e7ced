package copies

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// sender sends heads to other peers.
type sender struct {
	job
	line  *line
	turns turns
	vouch func(ctx context.Context, name, id string) error // is asked before all of a snapshot is sent

	history history
	sizes   sizes

	mu        sync.Mutex
	transfers map[task]*transfer
	sent      map[route]sent
	streams   map[chan struct{}]string // the volumes that are being read, by what is closed when that ends
}

// transfer is the heads of a group on their way to another peer. That of a large volume takes hours.
type transfer struct {
	heads    map[string]lifecycle.Position
	commit   []byte // as JSON, if it is announced with the snapshot
	cancel   context.CancelFunc
	urgent   atomic.Bool             // a pod waits for it
	unwanted time.Duration           // since when it is not planned any more; 0: it is
	sending  atomic.Pointer[sending] // nil: no snapshot is on its way
}

// route is that of a volume's snapshots to a peer.
type route struct{ volume, peer string }

// sent are the snapshots on which the next transfer on a route builds.
type sent struct {
	id   string // one that the peer has
	half string // one of which it may have a part
}

// transfer returns what carries out a [lifecycle.Sync]. Its heads are pinned from now on.
func (s *sender) transfer(ctx context.Context, a lifecycle.Action) func() error {
	ctx, cancel := context.WithCancel(ctx)
	t := &transfer{heads: a.Commit.Heads, cancel: cancel}
	t.urgent.Store(a.Urgent)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.transfers[taskOf(a)] = t
	return func() error {
		defer cancel()
		began := time.Now()
		err := s.sync(ctx, t, a)
		if took := time.Since(began).Round(time.Second); took >= lifecycle.Every {
			s.cfg.Log.Info("a large copy of a volume has ended", "volumes", a.Volumes, "peer", a.Peer, "took", took, "err", err)
		}
		if err == nil {
			s.remember(func(m lifecycle.Memories) { m.Synced(a, s.now()) })
		} else if ctx.Err() == nil {
			s.remember(func(m lifecycle.Memories) { m.Failed(a, s.now()) })
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.transfers, taskOf(a))
		return err
	}
}

// compare notes which heads a peer has.
func (c *Copier) compare(ctx context.Context, a lifecycle.Action) error {
	report, err := c.Heads(ctx, a.Peer, a.Volumes)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.state.memory.Failed(a, c.now())
		return err
	}
	c.state.memory.Compared(a, report.Heads)
	return nil
}

// sync sends the snapshots that a peer lacks, and has it make them its heads.
func (s *sender) sync(ctx context.Context, t *transfer, a lifecycle.Action) (err error) {
	if !a.Urgent {
		done, err := s.turns.take(ctx, time.Second) // nobody waits for a large one, or for a peer that is silent
		if err != nil {
			return err
		}
		defer done()
	}
	if err := s.askForRoom(ctx, t, a.Peer); err != nil {
		return err
	}
	defer s.line.join()()
	if ledger.Announceable(a.Commit, a.Peer) {
		if t.commit, err = json.Marshal(a.Commit); err != nil {
			return err
		}
		s.remember(func(memory lifecycle.Memories) { memory.Offering(a) })
	}
	for _, name := range a.Volumes {
		if err := s.send(ctx, t, route{name, a.Peer}, t.heads[name].Snapshot, a.Source.Name); err != nil {
			return err
		}
	}
	s.remember(func(memory lifecycle.Memories) { memory.Offering(a) })
	err = s.remote.call(ctx, a.Peer, "commit", a.Commit, new(struct{}))
	if peerhttp.Status(err) == http.StatusConflict {
		s.remember(func(memory lifecycle.Memories) { memory.Refused(a) })
	}
	return err
}

// reading notes that a stream is made of a volume, which may outlast its transfer for a moment.
func (s *sender) reading(name string) (done func()) {
	ended := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams[ended] = name
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.streams, ended)
		close(ended)
	}
}

// abort ends the transfers of a volume, and waits until nothing reads its snapshots for them.
func (s *sender) abort(ctx context.Context, name string) error {
	s.mu.Lock()
	for _, t := range s.transfers {
		if _, has := t.heads[name]; has {
			t.cancel()
		}
	}
	streams := maps.Clone(s.streams)
	s.mu.Unlock()
	for ended, of := range streams {
		if of != name {
			continue
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// unwantedFor is how long a transfer goes on that is not planned: it may be again in a moment.
const unwantedFor = 15 * time.Second

// steer hurries the transfers that a pod waits for now, and ends those that lead nowhere. It tells whether it has to
// be called again after [unwantedFor].
func (s *sender) steer(v *lifecycle.View, all records, planned map[task]lifecycle.Action) (again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, t := range s.transfers {
		a, wanted := planned[id]
		switch r := all.byName[id.volume]; {
		case wanted:
			t.unwanted = 0
			t.urgent.Store(a.Urgent)
		case r == nil || r.Ending || r.Primary() != v.Self || !v.Peers[id.peer].Alive || t.unwanted > 0 && v.Now-t.unwanted > unwantedFor:
			t.cancel()
		case t.unwanted == 0:
			t.unwanted, again = v.Now, true
		}
	}
	return again
}

// pinBases notes the snapshots that transfers need, now or next time.
func (s *sender) pinBases(v *lifecycle.View, all records) {
	memory := v.Memory
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, mem := range memory {
		mem.Bases = mem.Bases[:0]
	}
	moving := map[route]bool{}
	for id, t := range s.transfers {
		for name, head := range t.heads {
			moving[route{name, id.peer}] = true
			memory.Of(name).Bases = append(memory.Of(name).Bases, head.Snapshot)
		}
	}
	maps.DeleteFunc(s.sent, func(to route, last sent) bool {
		r := all.byName[to.volume]
		if r == nil || r.Ending {
			return true
		}
		mem := memory.Of(to.volume)
		if !moving[to] && !slices.Contains(r.Copies, to.peer) && r.Target != to.peer && mem.Asker != to.peer {
			return true
		}
		for _, id := range []string{last.id, last.half} {
			if moving[to] || r.Receives(v, to.peer) || !slices.Contains(v.Squeezed[to.volume], id) {
				mem.Bases = append(mem.Bases, id)
			}
		}
		return false
	})
}

func (s *sender) last(to route) sent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent[to]
}

func (s *sender) note(to route, last sent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent[to] = last
}
