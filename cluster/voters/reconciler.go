package voters

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Raft is what is needed of *raft.Raft. Servers are named by the peer's name,
// which is their address too.
type Raft interface {
	GetConfiguration() raft.ConfigurationFuture
	AddNonvoter(id raft.ServerID, address raft.ServerAddress, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	AddVoter(id raft.ServerID, address raft.ServerAddress, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	DemoteVoter(id raft.ServerID, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	RemoveServer(id raft.ServerID, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	LeadershipTransferToServer(id raft.ServerID, address raft.ServerAddress) raft.Future
	LastIndex() uint64
}

// Member is what gossip knows of a peer.
type Member struct {
	Alive bool
	Since time.Time // when Alive last changed
	Index uint64    // Raft index that it had applied when last asked; 0: unknown
	// Hidden, Unmet and Full as in [Peer].
	Hidden, Unmet, Full bool
}

// Record is a recorded peer.
type Record struct {
	Name    string
	Leaving bool // it is to be removed
	Witness bool // as in [Peer]
	Off     bool // as in [Peer]
}

// Config is what a [Reconciler] needs.
type Config struct {
	Self string
	Raft Raft
	// Records returns the recorded peers, as this peer has applied them.
	Records func() ([]Record, error)
	// Forget deletes the record of a peer that was leaving and is no server any more.
	Forget func(ctx context.Context, name string) error
	// Members returns what gossip knows, by name.
	Members func() map[string]Member
	// Writable tells whether this peer can put small entries into its log; nil: it always can.
	Writable func() bool
	Timing   Timing
	Log      *slog.Logger
}

const (
	// lookInterval is how often the configuration is compared, beside the wake-ups: the
	// times of [Timing] pass without an event.
	lookInterval = time.Second
	// settledInterval takes its place while all is [Settled].
	settledInterval = 15 * time.Second
	// changeTimeout bounds how long a change may wait to be proposed, not to be committed.
	changeTimeout = 5 * time.Second
	// caughtUp is how many entries a replica may lack and still be promoted: it has
	// them within a fraction of a second, and gossip's view of it is as old.
	caughtUp = 512
)

// Reconciler carries out plans on the leader.
type Reconciler struct {
	cfg   Config
	begun time.Time
}

// New returns a reconciler for one term; a new term needs a new one.
func New(cfg Config) *Reconciler { return &Reconciler{cfg: cfg} }

// Run reconciles until ctx, which ends with the term, is done. records and members say that
// these changed; if one is nil, they are looked at each second. Failures are logged and tried again.
func (r *Reconciler) Run(ctx context.Context, records, members <-chan struct{}) error {
	r.begun = time.Now()
	for {
		next := lookInterval
		switch settled, err := r.step(ctx); {
		case err != nil && ctx.Err() == nil:
			r.cfg.Log.Warn("raft configuration is not as wanted", "err", err)
		case settled && records != nil && members != nil:
			next = settledInterval
		}
		select {
		case <-ctx.Done():
			return nil
		case <-records:
		case <-members:
		case <-time.After(next):
		}
	}
}

// step plans and carries out until nothing is left to do. The plan is made
// anew after every change.
func (r *Reconciler) step(ctx context.Context) (settled bool, err error) {
	for ctx.Err() == nil {
		s, index, err := r.snapshot(time.Now())
		if err != nil {
			return false, err
		}
		plan := Plan(s)
		if len(plan) == 0 {
			return Settled(s), r.forget(ctx, s)
		}
		c := plan[0]
		if err := r.apply(ctx, c, index); err != nil {
			return false, fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
		r.cfg.Log.Info("raft configuration changed", "change", c.Kind.String(), "peer", c.Name, "why", c.Why)
		if c.Kind == Transfer {
			break // the term ends
		}
	}
	return false, nil
}

// forget ends removals: the peers that were leaving and are no servers any more.
func (r *Reconciler) forget(ctx context.Context, s Snapshot) error {
	for _, p := range s.Peers {
		if !p.Leaving || slices.ContainsFunc(s.Servers, func(x Server) bool { return x.Name == p.Name }) {
			continue
		}
		if err := r.cfg.Forget(ctx, p.Name); err != nil {
			return fmt.Errorf("forget %s: %w", p.Name, err)
		}
		r.cfg.Log.Info("peer removed", "peer", p.Name)
	}
	return nil
}

// snapshot also returns the index of the configuration, so that a change is
// refused if somebody else changed it meanwhile.
func (r *Reconciler) snapshot(now time.Time) (Snapshot, uint64, error) {
	s := Snapshot{Now: now, Self: r.cfg.Self, Timing: r.cfg.Timing, Stuck: r.cfg.Writable != nil && !r.cfg.Writable()}
	f := r.cfg.Raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return s, 0, fmt.Errorf("read raft configuration: %w", err)
	}
	for _, srv := range f.Configuration().Servers {
		s.Servers = append(s.Servers, Server{Name: string(srv.ID), Voter: srv.Suffrage == raft.Voter})
	}
	records, err := r.cfg.Records()
	if err != nil {
		return s, 0, fmt.Errorf("read peer records: %w", err)
	}
	members, last := r.cfg.Members(), r.cfg.Raft.LastIndex()
	for _, rec := range records {
		name, m := rec.Name, members[rec.Name]
		p := Peer{Name: name, Leaving: rec.Leaving, Alive: m.Alive || name == r.cfg.Self, Since: m.Since, Hidden: m.Hidden, Unmet: m.Unmet, Full: m.Full, Witness: rec.Witness,
			Off: rec.Off, CaughtUp: name == r.cfg.Self || (m.Index > 0 && m.Index+caughtUp >= last)}
		// What was before this term was perhaps not seen from here: a leader that
		// has just come back must not take the others for long dead.
		if !p.Alive && p.Since.Before(r.begun) {
			p.Since = r.begun
		}
		s.Peers = append(s.Peers, p)
	}
	return s, f.Index(), nil
}

// apply blocks until the change is committed or ctx ends. It cannot be called off: what was
// proposed may happen then. hashicorp/raft answers when leadership is lost, but not always when
// it is shut down.
func (r *Reconciler) apply(ctx context.Context, c Change, prev uint64) error {
	answer := make(chan error, 1)
	go func() { answer <- r.change(c, prev) }()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *Reconciler) change(c Change, prev uint64) error {
	id, addr := raft.ServerID(c.Name), raft.ServerAddress(c.Name)
	switch c.Kind {
	case AddReplica:
		return r.cfg.Raft.AddNonvoter(id, addr, prev, changeTimeout).Error()
	case Promote:
		return r.cfg.Raft.AddVoter(id, addr, prev, changeTimeout).Error()
	case Demote:
		return r.cfg.Raft.DemoteVoter(id, prev, changeTimeout).Error()
	case Remove:
		return r.cfg.Raft.RemoveServer(id, prev, changeTimeout).Error()
	case Transfer:
		return r.cfg.Raft.LeadershipTransferToServer(id, addr).Error()
	}
	return fmt.Errorf("change %d is not known", c.Kind)
}
