package mounts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/volume/bindmount"
)

// request is an operation's last call of [Binder.Vacate] for a folder.
type request struct {
	claims  []string // the operation has locked one of them
	at      time.Time
	refusal error
}

// Vacate takes the bind mounts off the folders of some claims while their pods run, and keeps them off for as long as an
// operation has one of the claims. Files that are opened later go through FUSE, and hold up nothing. While a program has
// a file open in any of the folders, it changes none of them, and says what it waits for; "": nothing.
func (b *Binder) Vacate(claims []string) (waits string) {
	all := slices.DeleteFunc(b.all(), func(one *binding) bool { return !slices.Contains(claims, one.name()) })
	slices.SortFunc(all, func(x, y *binding) int { return cmp.Compare(x.name(), y.name()) })
	for _, step := range []func(*binding) error{(*binding).checkUnused, (*binding).vacate} {
		var reasons []string
		for _, one := range all {
			if why := one.answer(claims, step); why != "" {
				reasons = append(reasons, why)
			}
		}
		if len(reasons) > 0 {
			return strings.Join(reasons, "; ")
		}
	}
	return ""
}

// answer takes a step of a request, and says why that has failed.
func (b *binding) answer(claims []string, step func(*binding) error) (why string) {
	b.busy.Lock()
	defer b.busy.Unlock()
	r, err := &request{claims: claims, at: time.Now()}, step(b)
	name := cmp.Or(b.path, "the folder of claim "+b.shownName())
	if users, is := errors.AsType[bindmount.InUse](err); is {
		why = fmt.Sprintf("%s on %s has files open in %s: close them, or end it", users.Names(), b.server.cfg.Self, name)
	} else if err != nil {
		why = fmt.Sprintf("%s on %s cannot be unmounted: %v", name, b.server.cfg.Self, err)
	}
	if err != nil {
		r.refusal = fmt.Errorf("holds up an operation: %w", err)
	}
	if b.request.Swap(r) == nil || err != nil && !b.shown {
		b.server.cfg.Copier.Changed() // which wakes [Binder.Run]
	}
	return why
}

// isRequested forgets a request whose operation has ended. This peer may hear of a new one a moment late.
func (b *binding) isRequested() bool {
	if r := b.request.Load(); r != nil && time.Since(r.at) > notice && !b.locked(r.claims...) {
		b.request.Store(nil)
	}
	return b.request.Load() != nil
}

// checkUnused also knows what has stopped a recall, which sees more once the pods have ended.
func (b *binding) checkUnused() error {
	a := b.anchor.Load()
	if a == nil || b.vacated {
		return nil
	}
	err := b.table.CheckUnused(a.WithoutPods())
	if failure := b.failure.Load(); err == nil && failure != nil && b.last == stepRecall && !errors.Is(*failure, errPods) {
		return errors.Unwrap(*failure)
	}
	return err
}

func (b *binding) vacate() error {
	if a := b.anchor.Load(); a != nil && !b.vacated {
		b.shown = false // after a failure it is shown again
		if err := b.table.Recall(a.WithoutPods()); err != nil {
			return err
		}
		if b.exposed = false; b.changed != nil {
			b.changed()
		}
	}
	b.vacated = true
	return nil
}
