// Package fleet adds machines to a cluster and upgrades its peers over SSH, one machine at a time, for
// `rookery peers add` and `rookery upgrade`. Package machines decides what has to be done on each.
package fleet

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// Operator is the machine from which others are worked on.
type Operator struct {
	Offer   machines.Offer   // what it can install
	Targets machines.Targets // where it notes how it has reached each peer
	Out     io.Writer        // is told each step, a line each
	Meter   machines.Meter   // may be nil
}

// Add makes the machines peers, one after the other, and stops at the first that fails. bootCure is what is advised for
// a machine without systemd.
func (o Operator) Add(ctx context.Context, destinations []string, identity string, wish machines.Wish, bootCure string) error {
	return inTurn(destinations, func(to string) error {
		r, err := o.connect(ctx, machines.Target{Destination: to, Identity: identity})
		if err != nil {
			return err
		}
		defer r.Close()
		err = r.take(ctx, to, func(m machines.Machine) ([]machines.Step, error) { return machines.Add(m, o.Offer, wish) })
		if err != nil {
			return err
		}
		if m := r.machine; m.Peer && !m.Joining {
			fmt.Fprintf(o.Out, "%s: is a peer of this cluster already, as %s\n", to, m.Name)
		} else {
			fmt.Fprintf(o.Out, "%s: is a peer\n", to)
		}
		if !r.machine.Systemd {
			fmt.Fprintf(o.Out, "%s: has no systemd, so nothing starts the peer after a reboot: %s\n", to, bootCure)
		}
		joined, err := r.Look(ctx)
		if err != nil {
			return fmt.Errorf("ask for its name: %w", err)
		}
		if name := cmp.Or(joined.Name, wish.Name); name != "" {
			r.remember(name)
		}
		return nil
	})
}

// inTurn does something with one machine after the other, and stops at the first trouble.
func inTurn(names []string, do func(name string) error) error {
	for i, name := range names {
		if err := do(name); err != nil {
			return stoppedAt(names[i:], err)
		}
	}
	return nil
}

// stoppedAt is the error of the first of the machines, with the names of the others.
func stoppedAt(names []string, err error) error {
	err = fmt.Errorf("%s: %w", names[0], err)
	if rest := names[1:]; len(rest) > 0 {
		err = fmt.Errorf("%w\nnot begun: %s", err, strings.Join(rest, " "))
	}
	return err
}
