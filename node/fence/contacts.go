package fence

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Contacts is when a voter may last have helped a leader to renew a lease. A new leader asks for that, so that it need
// not count from the start of its own term: see [Grants.Inquire]. Its methods may be called concurrently.
type Contacts struct {
	clock func() time.Time

	mu      sync.Mutex
	term    uint64    // the highest that was noted
	last    time.Time // in any term
	earlier time.Time // in a lower one than that
}

// NewContacts takes for granted that the process before this one had contact until now. clock is as for [NewGrants].
func NewContacts(clock func() time.Time) *Contacts {
	now := clock()
	return &Contacts{clock: clock, last: now, earlier: now}
}

// Note must be called before this peer confirms the leader of a term, be that another peer or itself.
func (c *Contacts) Note(term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock()
	switch {
	case term > c.term:
		c.term, c.earlier = term, c.last
	case term < c.term:
		c.earlier = now
	}
	c.last = now
}

// Quiet is for how long at least this peer has confirmed no leader of a lower term than this. The caller must know,
// before the call, that it never will again: its own term is not lower.
func (c *Contacts) Quiet(term uint64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term > c.term {
		return c.clock().Sub(c.last)
	}
	return c.clock().Sub(c.earlier)
}

// askAgain is the pause before a voter that has not answered is asked again: after a power cut it may be starting.
const askAgain = 250 * time.Millisecond

// Inquire finds out how long before this term the last lease may have been renewed, and has [Grants.Take] count from
// then. A majority confirmed that renewal, so one of any majority knows of it. voters are those with which the term began,
// this peer among them; ask gets the [Contacts.Quiet] of one. It returns when a majority has answered, when that
// would gain nothing any more, or when ctx ends. Until then, Take counts from the start of the term.
func (g *Grants) Inquire(ctx context.Context, voters []string, ask func(ctx context.Context, voter string) (time.Duration, error)) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, Wait)
	defer cancel()
	answers := make(chan time.Time, len(voters))
	for _, voter := range voters {
		asking.Go(func() {
			for ctx.Err() == nil {
				if quiet, err := ask(ctx, voter); err == nil {
					answers <- g.clock().Add(-quiet) // the time that the answer took only makes it later
					return
				}
				select {
				case <-ctx.Done():
				case <-time.After(askAgain):
				}
			}
		})
	}
	var contacts []time.Time
	for 2*len(contacts) <= len(voters) {
		select {
		case at := <-answers:
			contacts = append(contacts, at)
		case <-ctx.Done():
			return
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if last := slices.MaxFunc(contacts, time.Time.Compare); last.Before(g.began) {
		g.began = last
	}
}
