package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// remote is a machine that is connected over SSH.
type remote struct {
	*machines.Shell
	machine machines.Machine
	target  machines.Target
	op      Operator
}

// connect signs in at a machine and looks at it. The caller closes it.
func (o Operator) connect(ctx context.Context, target machines.Target) (*remote, error) {
	shell, err := machines.Dial(ctx, target.Destination, target.Identity)
	if err != nil {
		return nil, err
	}
	shell.Meter = o.Meter
	machine, err := shell.Look(ctx)
	if err != nil {
		return nil, errors.Join(err, shell.Close())
	}
	return &remote{shell, machine, target, o}, nil
}

// connectPeer connects by the first of the targets that leads to that peer.
func (o Operator) connectPeer(ctx context.Context, peer string, targets []machines.Target) (*remote, error) {
	var errs []error
	for i, target := range targets {
		if slices.Contains(targets[:i], target) {
			continue
		}
		r, err := o.connect(ctx, target)
		if err == nil {
			if err = r.machine.Is(peer); err == nil {
				return r, nil
			}
			err = errors.Join(err, r.Close())
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		errs = append(errs, fmt.Errorf("%s: %w", target.Destination, err))
	}
	return nil, fmt.Errorf("%w\nsay how SSH reaches it: --ssh %s=[USER@]HOST[:PORT]", errors.Join(errs...), peer)
}

// take does there what plan says. It tells each step under that name.
func (r *remote) take(ctx context.Context, name string, plan func(machines.Machine) ([]machines.Step, error)) error {
	fmt.Fprintf(r.op.Out, "%s: %s\n", name, r.machine)
	r.Show = func(line string) { fmt.Fprintf(r.op.Out, "%s:   %s\n", name, printable.Line(line)) }
	steps, err := plan(r.machine)
	if err != nil {
		return err
	}
	for _, step := range steps {
		fmt.Fprintf(r.op.Out, "%s: %s\n", name, step.Does)
		switch err := r.Do(ctx, step); {
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("interrupted while %s; the machine completes that step or drops it. "+
				"Run the same command again", step.Does)
		case err != nil:
			return fmt.Errorf("%s: %w", step.Does, err)
		}
	}
	return nil
}

// remember notes the target for the next `upgrade`. That it cannot is told, and no failure.
func (r *remote) remember(peer string) {
	if err := r.op.Targets.Remember(peer, r.target); err != nil {
		fmt.Fprintf(r.op.Out, "%s: `rookery upgrade` may need --ssh %[1]s=%s, which cannot be noted: %v\n",
			peer, r.target.Destination, err)
	}
}
