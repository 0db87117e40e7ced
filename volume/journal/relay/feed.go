package relay

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// patience is how long a sync waits for a peer before that counts as stalled. It outlasts a snapshot's round, and the
// restart of a daemon.
const patience = 3 * time.Second

const (
	// longJournal is after how many bytes a snapshot is due. A small board replays them in a few seconds.
	longJournal = 128 << 20
	// shortJournal is the [journal.ReplayCost] up to which snapshots may be rare: about 8,000 small changes.
	shortJournal = 32 << 20
)

// backlog measures the changes since the last mark.
type backlog struct{ bytes, cost int64 }

// feed is the daemon's end of the gate's journal of some volumes. All that it knows ends with its connection.
type feed struct {
	cfg     *Config
	volumes []string
	ctx     context.Context
	end     context.CancelCauseFunc
	running sync.WaitGroup
	ordered chan struct{} // wakes whoever sends the order
	held    chan uint64   // the gate's answers to holds
	holds   atomic.Uint64

	sending sync.Mutex // is held while sessions are written to; it comes before mu

	mu       sync.Mutex
	plan     lifecycle.Mirroring
	peers    map[string]*follower
	barrier  uint64 // the last one that the gate has sent
	unmarked backlog
	order    gate.Order // what the gate is to be told
	telling  gate.Order // what it may have been told
	told     gate.Order
	watch    *time.Timer // for stalls; nil: nobody owes an answer

	checkpointDue bool // a timer will call checkpoint
}

// follower is a peer that gets the journal, or is required.
type follower struct {
	stop    context.CancelFunc // ends its sessions; nil: it is to have none
	session *session           // nil: it has none
	failure error              // of the last one, until the next is confirmed

	confirmed uint64    // it has all before this barrier
	known     bool      // it has confirmed something, be it only the snapshot
	owes      time.Time // since when a sync waits for its next answer; zero: none does
	stalled   bool
}

func newFeed(ctx context.Context, cfg *Config, volumes []string) *feed {
	f := &feed{
		cfg: cfg, volumes: volumes, peers: map[string]*follower{}, plan: lifecycle.Mirroring{Held: true},
		ordered: make(chan struct{}, 1), held: make(chan uint64, 1),
	}
	f.ctx, f.end = context.WithCancelCause(ctx)
	return f
}

// run returns when the feed has ended, with all its sessions.
func (f *feed) run(dial func(start bool) (net.Conn, error)) {
	conn, err := dial(false)
	if err == nil {
		context.AfterFunc(f.ctx, func() { conn.Close() })
		err = f.read(conn)
	}
	if f.ctx.Err() == nil {
		f.cfg.Log.Debug("the journal of volumes has ended", "volumes", f.volumes, "err", err)
	}
	f.mu.Lock()
	f.end(err) // with mu, so that no follower starts after it
	f.mu.Unlock()
	f.running.Wait()
}

// read passes the gate's frames on.
func (f *feed) read(conn net.Conn) error {
	in := journal.NewReader(conn)
	if _, err := (gate.Request{Feed: f.volumes}).Call(conn, in); err != nil {
		return err
	}
	f.running.Go(func() { f.end(f.tell(conn)) })
	for {
		frame, err := in.Next()
		if err != nil {
			return err
		} else if frame.Kind() != journal.KindHeld {
			f.pass(frame, !in.More())
			continue
		}
		f.pass(nil, true)
		select {
		case <-f.held: // of a hold that was given up
		default:
		}
		f.held <- frame.Number()
	}
}

// pass gives a change or a barrier to the sessions that have begun. A nil frame only flushes them.
func (f *feed) pass(frame journal.Frame, flush bool) {
	f.sending.Lock()
	defer f.sending.Unlock()
	barrier := frame != nil && frame.Kind() == journal.KindBarrier
	f.mu.Lock()
	sessions := slices.DeleteFunc(f.sessions(), func(s *session) bool { return s.heads == nil })
	if barrier {
		f.barrier = frame.Number()
		f.advance()
	} else if frame != nil {
		f.count(frame, sessions)
	}
	f.mu.Unlock()
	for _, s := range sessions {
		if barrier {
			frame = f.nextBarrier(s)
		}
		s.write(frame, flush)
	}
}

// count notes a change that some sessions are about to get. Called with mu.
func (f *feed) count(change journal.Frame, sessions []*session) {
	wasLong := f.unmarked.bytes >= longJournal
	f.unmarked = backlog{f.unmarked.bytes + int64(len(change)), f.unmarked.cost + journal.ReplayCost(change)}
	if !wasLong && f.unmarked.bytes >= longJournal {
		f.cfg.Changed()
	}
	for _, s := range sessions {
		s.receipts.change()
	}
	if len(sessions) > 0 && !f.checkpointDue {
		f.checkpointDue = true
		time.AfterFunc(lifecycle.Every, f.checkpoint)
	}
}

// sessions is called with mu.
func (f *feed) sessions() (all []*session) {
	for _, p := range f.peers {
		if p.session != nil {
			all = append(all, p.session)
		}
	}
	return all
}

// tell sends the gate each new order.
func (f *feed) tell(to io.Writer) error {
	for {
		select {
		case <-f.ordered:
		case <-f.ctx.Done():
			return nil
		}
		f.mu.Lock()
		order := f.order
		f.telling = order
		f.mu.Unlock()
		if f.ctx.Err() != nil { // another feed may have the volumes
			return nil
		} else if _, err := to.Write(order.Frame()); err != nil {
			return err
		}
		f.mu.Lock()
		news := f.told.Alone != order.Alone
		f.told = order
		f.mu.Unlock()
		if news {
			f.cfg.Changed()
		}
	}
}

func (f *feed) settled() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.told.Alone == f.order.Alone
}

// steer has the feed follow a plan.
func (f *feed) steer(plan lifecycle.Mirroring) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.plan.Required, plan.Required) {
		f.cfg.Changed() // only a required peer is exact
	}
	if f.plan = plan; f.ctx.Err() != nil {
		return
	}
	for _, name := range slices.Concat(plan.Followers, plan.Required) {
		if f.peers[name] == nil {
			f.peers[name] = &follower{}
		}
	}
	for name, p := range f.peers {
		follows := slices.Contains(plan.Followers, name)
		if follows && p.stop == nil {
			var ctx context.Context
			ctx, p.stop = context.WithCancel(f.ctx)
			f.running.Go(func() { f.supply(ctx, name, p) })
		} else if !follows && p.stop != nil {
			p.stop()
			p.stop = nil
		}
		if slices.Contains(plan.Required, name) {
			continue
		}
		if p.stalled, p.owes = false, (time.Time{}); !follows {
			delete(f.peers, name)
		}
	}
	f.advance()
}

// advance acknowledges what all required peers have, and notes who holds up the rest. Called with mu.
func (f *feed) advance() {
	order := f.order
	order.Alone = f.plan.Alone()
	reached := f.barrier
	for _, name := range f.plan.Required {
		p := f.peers[name]
		if p.confirmed >= f.barrier || p.stalled && f.plan.Lenient {
			continue
		}
		if reached = min(reached, p.confirmed); p.owes.IsZero() && !p.stalled {
			p.owes = time.Now()
			if f.watch == nil {
				f.watch = time.AfterFunc(patience, f.findStalls)
			}
		}
	}
	if !f.plan.Held {
		order.Acknowledged = max(order.Acknowledged, reached)
	}
	f.give(order)
}

// give is called with mu.
func (f *feed) give(order gate.Order) {
	if order != f.order {
		f.order = order
		select {
		case f.ordered <- struct{}{}:
		default:
		}
	}
}

var errStalled = fmt.Errorf("it has not confirmed a write within %s", patience)

func (f *feed) findStalls() {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := time.Duration(0)
	for _, p := range f.peers {
		switch left := patience - time.Since(p.owes); {
		case p.owes.IsZero():
		case left > 0:
			next = min(cmp.Or(next, left), left)
		default:
			if p.stalled, p.owes = true, (time.Time{}); p.session != nil && p.session.confirmed {
				p.session.end(errStalled) // else it would be waited for again at once
			}
			f.cfg.Changed()
		}
	}
	if f.watch = nil; next > 0 {
		f.watch = time.AfterFunc(next, f.findStalls)
	}
	if f.ctx.Err() == nil {
		f.advance()
	}
}

// confirmed notes a peer's answer.
func (f *feed) confirmed(name string, p *follower, s *session, number uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	before, barrier := f.mirror(name, p), s.receipts.confirm(number)
	if barrier > p.confirmed || !s.confirmed {
		p.owes = time.Time{}
	}
	p.confirmed, p.known, p.stalled, p.failure, s.confirmed = max(p.confirmed, barrier), true, false, nil, true
	if f.advance(); f.mirror(name, p) != before {
		f.cfg.Changed()
	}
}

// mirror is called with mu.
func (f *feed) mirror(name string, p *follower) lifecycle.Mirror {
	live := p.session != nil && p.session.ctx.Err() == nil
	return lifecycle.Mirror{
		Connected: live && !p.session.begun, Following: live && p.session.confirmed, Stalled: p.stalled,
		Exact:    slices.Contains(f.plan.Required, name) && p.known && !p.stalled && p.confirmed >= f.order.Acknowledged,
		Optional: f.order.Alone || f.telling.Alone || f.told.Alone,
	}
}

// describe returns the state of the journal, without its path.
func (f *feed) describe() lifecycle.Journal {
	f.mu.Lock()
	defer f.mu.Unlock()
	j := lifecycle.Journal{
		Mirrors: map[string]lifecycle.Mirror{},
		Long:    f.unmarked.bytes >= longJournal && len(f.sessions()) > 0, Short: f.unmarked.cost < shortJournal,
	}
	for name, p := range f.peers {
		m := f.mirror(name, p)
		if m.Following {
			m.Lag = p.session.receipts.lag()
		}
		j.Mirrors[name] = m
	}
	return j
}

func (f *feed) failures() map[string]error {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := map[string]error{}
	for name, p := range f.peers {
		if p.failure != nil {
			all[name] = p.failure
		}
	}
	return all
}
