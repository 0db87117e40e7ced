package copies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// slot is something of a volume that one action has at a time: its data, its record, or the way to a peer.
type slot struct{ volume, of string }

func slots(of string, volumes ...string) (all []slot) {
	for _, name := range volumes {
		all = append(all, slot{name, of})
	}
	return all
}

func diskSlots(volumes ...string) []slot { return slots("disk", volumes...) }

func slotsOf(a lifecycle.Action) []slot {
	switch a.Kind {
	case lifecycle.Write, lifecycle.Release:
		return slots("record", a.Volumes...)
	case lifecycle.Sync, lifecycle.Ask:
		return slots("peer "+a.Peer, a.Volumes...)
	case lifecycle.Seed:
		if a.Source.Name != "" {
			return diskSlots(a.Volumes[0], a.Source.Name)
		}
	}
	return diskSlots(a.Volumes...)
}

// task is what stays the same when an action is planned again.
type task struct {
	kind         lifecycle.Kind
	volume, peer string
}

func taskOf(a lifecycle.Action) task { return task{a.Kind, a.Volumes[0], a.Peer} }

// failure is that of a task which is still planned.
type failure struct {
	err     error
	volumes []string
	count   int
	until   time.Duration // it is not tried again before
}

// work is what the actions are at.
type work struct {
	held     map[slot]bool
	failures map[task]*failure
	told     map[task]string
	took     map[string]time.Duration // by volume: its last snapshot
	counted  map[string]time.Duration
	spared   time.Duration // when kept data was last deleted to make room
	moving   string        // the volume of [Copier.Hold]
}

func newWork() work {
	return work{
		held: map[slot]bool{}, failures: map[task]*failure{}, told: map[task]string{}, took: map[string]time.Duration{},
		counted: map[string]time.Duration{},
	}
}

func (w *work) take(all []slot) bool {
	if slices.ContainsFunc(all, func(s slot) bool { return w.held[s] }) {
		return false
	}
	for _, s := range all {
		w.held[s] = true
	}
	return true
}

func (w *work) give(all []slot) {
	for _, s := range all {
		delete(w.held, s)
	}
}

// holding calls do while it has the data of volumes to itself, and notes what it has changed.
func (c *Copier) holding(ctx context.Context, do func() error, volumes ...string) error {
	slots := diskSlots(volumes...)
	if err := c.await(ctx, func() (bool, error) { return c.work.take(slots), nil }); err != nil {
		return err
	}
	err := c.refresh(volumes...)
	if err == nil {
		err = errors.Join(do(), c.refresh(volumes...))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.work.give(slots)
	c.announce()
	c.Changed()
	return err
}

// dispatch begins the actions that are not at work already, and do not rest after a failure. Called with mu.
func (c *Copier) dispatch(ctx context.Context, v *lifecycle.View, actions []lifecycle.Action) {
	w, planned := &c.work, map[task]lifecycle.Action{}
	for _, a := range actions {
		t := taskOf(a)
		planned[t] = a
		switch f := w.failures[t]; {
		case slices.ContainsFunc(a.Volumes, func(name string) bool { return c.state.looked[name].stale }):
			c.loop.Within(time.Second)
		case a.Kind == lifecycle.Note && c.state.records.byName[t.volume] == nil && v.Now-c.state.records.shrunk < late:
			c.loop.Within(late) // the news of its deletion may be on its way
		case a.Kind == lifecycle.Tell:
			if w.told[t] != a.Event.Message {
				w.told[t] = a.Event.Message
				c.report(c.state.records, a)
			}
			c.loop.Within(reportTime)
		case f != nil && v.Now < f.until:
			c.loop.Within(f.until - v.Now)
		case w.take(slotsOf(a)):
			c.start(ctx, a)
		}
	}
	maps.DeleteFunc(w.failures, func(t task, _ *failure) bool { _, is := planned[t]; return !is })
	maps.DeleteFunc(w.told, func(t task, _ string) bool { _, is := planned[t]; return !is && len(v.Reports) > 0 })
	if c.sender.steer(v, c.state.records, planned) {
		c.loop.Within(unwantedFor + time.Second)
	}
}

// start runs an action whose slots are taken. Called with mu.
func (c *Copier) start(ctx context.Context, a lifecycle.Action) {
	from, local := c.state.records, make([]lifecycle.Local, len(a.Volumes))
	for i, name := range a.Volumes {
		local[i] = c.state.local[name]
	}
	var do func() error
	switch a.Kind {
	case lifecycle.Write:
		do = func() error { return c.registry.write(ctx, from, a.Records) }
	case lifecycle.Release:
		do = func() error { return c.registry.release(ctx, from.byName[a.Volumes[0]]) }
	case lifecycle.Serve, lifecycle.Unserve:
		do = func() error { return c.journals.execute(ctx, a) }
	case lifecycle.Ask:
		do = func() error { c.inquire(ctx, a); return nil }
	case lifecycle.Sync:
		if a.Compare {
			do = func() error { return c.compare(ctx, a) }
		} else {
			do = c.sender.transfer(ctx, a)
		}
	default:
		do = func() error { return c.change(ctx, from, a, local) }
	}
	c.running.Go(func() {
		err := do()
		if err == nil {
			c.report(from, a)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.work.give(slotsOf(a))
		away := slices.ContainsFunc(a.Records, func(r lifecycle.Record) bool { return c.shelf.away(r.Name) != nil })
		if err == nil && a.Event.Snapshot != "" && !away && !c.state.wasWithdrawn(a.Records) { // a primary fails over only without its files, or their pool
			for _, r := range a.Records {
				c.state.lost[r.Claim] = c.now()
			}
		}
		if ctx.Err() == nil {
			c.ended(a, err)
		}
		c.announce()
		c.Changed()
	})
}

// firstRetry is the pause after a failure. It doubles up to an interval.
const firstRetry = 100 * time.Millisecond

// ended notes how an action went. Called with mu.
func (c *Copier) ended(a lifecycle.Action, err error) {
	t := taskOf(a)
	if a.Kind == lifecycle.Serve {
		c.state.memory.Served(a, err != nil, c.now())
	}
	if err == nil {
		delete(c.work.failures, t)
		return
	}
	f := c.work.failures[t]
	if f == nil || apierrors.IsConflict(err) || apierrors.IsNotFound(err) { // the record has changed: that is no trouble
		f = &failure{volumes: a.Volumes}
		c.work.failures[t] = f
	}
	pause := backoff.Delay(f.count, firstRetry, lifecycle.Every)
	if a.Kind == lifecycle.Write {
		pause = min(pause, time.Second) // a lease may wait for it
	}
	if f.count++; f.count == persistent || f.count > persistent && f.err.Error() != err.Error() {
		c.cfg.Log.Warn("a volume is not as wanted, trying again", "action", a.Kind, "volumes", a.Volumes, "peer", a.Peer, "err", err)
	}
	f.err, f.until = err, c.now()+pause
}

// persistent is after how many failures in a row somebody is told.
const persistent = 3

// failing is why actions on a volume's data or record keep failing; nil: they do not. Called with mu.
func (c *Copier) failing(name string) error {
	for t, f := range c.work.failures {
		switch {
		case t.kind == lifecycle.Sync || f.count < persistent || !slices.Contains(f.volumes, name):
		case t.kind == lifecycle.Write:
			return fmt.Errorf("its state cannot be recorded in the cluster: %w", f.err)
		default:
			return fmt.Errorf("%s: %w", t.kind, f.err)
		}
	}
	return nil
}

// report tells what an action has done.
func (c *Copier) report(from records, a lifecycle.Action) {
	if a.Kind == lifecycle.Discard {
		c.cfg.Log.Info("the data of a volume is deleted", "volume", a.Volumes[0])
	}
	if a.Event.Reason == "" {
		return
	}
	c.cfg.Log.Info("news of a volume", "volumes", a.Volumes, "reason", a.Event.Reason, "message", a.Event.Message)
	for _, name := range a.Volumes {
		c.registry.tell(from.byName[name], a.EventOf(name))
	}
}

// share of the time at most goes into snapshots of a volume, which hold up its writers: one in so many.
const share = 20

// restAfter is for how long a volume is left alone after a snapshot that took some time, as its last one did: they hold up its
// writers. One that takes long alone has only met a busy disk.
func restAfter(took, last time.Duration) time.Duration { return share * min(took, last) }

// change carries out an action on the disk.
func (c *Copier) change(ctx context.Context, from records, a lifecycle.Action, local []lifecycle.Local) error {
	if a.Kind == lifecycle.Snapshot && !a.Final {
		done, err := c.turns.take(ctx, lifecycle.Every) // its disk may hang, and others do not
		if err != nil {
			return err
		}
		defer done()
	}
	began := time.Now()
	heads, err := c.execute(ctx, a, local)
	took := time.Since(began)
	if s := from.byName[a.Volumes[0]]; err != nil && a.Kind == lifecycle.Seed && s.content != nil {
		err = errors.Join(err, c.registry.tellFailure(ctx, s.content.DeepCopy(), err))
	}
	err = errors.Join(err, c.refresh(a.Volumes...))
	if a.Kind == lifecycle.Salvage {
		c.shelf.invalidate() // there are new names
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		return err
	}
	c.state.memory.Done(a, local, heads)
	for i, name := range a.Volumes {
		switch {
		case a.Kind == lifecycle.Snapshot && heads[i] != local[i].Head:
			c.state.memory.Of(name).Rest, c.work.took[name] = restAfter(took, c.work.took[name]), took
		case a.Kind == lifecycle.Discard:
			c.work.spared = c.now()
			delete(c.work.took, name)
		}
	}
	return nil
}

func (c *Copier) execute(ctx context.Context, a lifecycle.Action, local []lifecycle.Local) ([]lifecycle.Position, error) {
	if local[0].About.Local {
		return []lifecycle.Position{{}}, c.executeLocal(ctx, a)
	}
	d, err := c.disk()
	if err != nil {
		return nil, err
	}
	d.Replay = c.mirrored.replay
	do := func(ctx context.Context) ([]lifecycle.Position, error) { return d.Do(ctx, a, local, time.Now()) }
	if a.Kind == lifecycle.Snapshot {
		return c.journals.Snapshot(ctx, a.Volumes, do)
	}
	return do(ctx)
}

// executeLocal is for a volume of the kind local, which is only noted and deleted here.
func (c *Copier) executeLocal(ctx context.Context, a lifecycle.Action) error {
	book, err := c.shelf.ledger()
	switch name := a.Volumes[0]; {
	case err != nil:
		return err
	case a.Kind == lifecycle.Note:
		return book.Note(name, a.About, a.Kept, time.Now())
	case a.Kind != lifecycle.Discard:
		return fmt.Errorf("%s is the name of a local volume here", name)
	default:
		if err := c.cfg.Local.Remove(ctx, name); err != nil {
			return err
		}
		return book.Forget(name)
	}
}
