package copies

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Withdraw is [Copier.Hold] for a do that takes a volume's data away durably, which then does not count as a loss. It
// fails unless this peer has all of the volume, no mount has its files, and no pod any of its group. Transfers of
// the volume have ended when it returns: btrfs deletes no snapshot that is being sent.
func (c *Copier) Withdraw(ctx context.Context, name string, do func() error) error {
	if err := c.soon(ctx, func(v *lifecycle.View) error { return unused(v, name) }); err != nil { // a mount may be ending
		return err
	}
	return c.Hold(ctx, name, func() error {
		c.mu.Lock()
		err := unused(c.view(), name)
		c.mu.Unlock()
		book, unread := c.shelf.ledger()
		if err := errors.Join(err, unread); err != nil {
			return err
		}
		if err := do(); err != nil {
			return err
		}
		c.mu.Lock()
		c.state.withdrawn[name] = true
		c.mu.Unlock()
		return errors.Join(book.Forget(name), c.sender.abort(ctx, name))
	})
}

func unused(v *lifecycle.View, name string) error {
	if v.PodsUnknown {
		return errors.New("it is not known yet which pods use the volume")
	}
	others := *v
	others.Pods = slices.DeleteFunc(slices.Clone(v.Pods), func(pod lifecycle.Pod) bool {
		return pod.Name == lifecycle.Mount && !slices.Contains(pod.Volumes, name)
	})
	if user := lifecycle.UserOf(&others, name); user != "" {
		return fmt.Errorf("the volume is in use by %s: end that", user)
	}
	return lifecycle.Readable(v, name)
}

// wasWithdrawn tells whether a withdrawal has caused the failover of a group, and forgets that. Called with mu.
func (s *state) wasWithdrawn(group []lifecycle.Record) (was bool) {
	for _, r := range group {
		was = was || s.withdrawn[r.Name]
		delete(s.withdrawn, r.Name)
	}
	return was
}
