package folders

import (
	"context"
	"errors"
	"fmt"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// move calls do with a directory's mover. The daemon deletes the objects of the restore points with their claim.
func (o Offline) move(d directory, do func(mover) error) error {
	pool, err := o.Withdrawal(d.record.VolumeName)
	if err != nil {
		return err
	}
	dropPoints := func(ctx context.Context) error {
		doomed, users, err := d.record.holders(pool)
		if o.DiscardSnapshots {
			doomed = append(doomed, users...)
		}
		for _, h := range doomed {
			err = errors.Join(err, pool.Discard(ctx, h))
		}
		return err
	}
	return do(mover{d, pool, dropPoints, func() {}})
}

func (o Offline) beginMove(ctx context.Context, m mover, short noRoom) error {
	if err := m.check(short); err != nil {
		return err
	}
	if _, users, err := m.record.holders(m.pool); err != nil {
		return err
	} else if len(users) > 0 && !o.DiscardSnapshots {
		return short.or("; or let `rookery down --folders --discard-snapshots` delete the snapshots and kept data of its volume")
	}
	fmt.Fprintf(o.Out, "The disk of %s has no room for a copy, so its files are moved out of its volume, and its restore points "+
		"are deleted. If this is interrupted, run it again.\n", printable.Text(m.record.Path))
	return m.begin(ctx, func(withdraw func() error) error { return withdraw() })
}
