package recent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
)

// giveWay deletes this peer's data of those points of a claim whose room it needs. Other peers keep theirs.
func (k *keeper) giveWay(ctx context.Context, h *history) (failed error) {
	before := h.room
	h.room = map[types.UID]int64{}
	for _, p := range h.points {
		due := k.Copier.Declines(p.content())
		if k.Copier.Head(p.content()) != "" {
			room, err := k.room(p.content())
			h.room[p.uid], failed = cmp.Or(before[p.uid], room), errors.Join(failed, err)
			due = due || err == nil && crowds(h.room[p.uid], room) && k.matters(p, room)
		}
		if due {
			failed = errors.Join(failed, k.giveUp(ctx, h, p))
		}
	}
	return failed
}

// matters is true unless a point is known to be [negligible].
func (k *keeper) matters(p point, room int64) bool {
	size, err := k.Pools.Size(p.content())
	return err != nil || !negligible(size, room)
}

// giveUp spares a point that is being restored.
func (k *keeper) giveUp(ctx context.Context, h *history, p point) error {
	s, err := k.current(ctx, h, p)
	if s == nil || slices.Contains(s.Finalizers, volume.RestoringFinalizer) {
		return err
	}
	had := k.Copier.Head(p.content()) != ""
	if err = k.Copier.GiveUp(ctx, p.content()); err == nil && had {
		k.warn(h, "Restore point %s is deleted from %s, whose disk is filling up. It stays if another peer has it",
			p.name, k.Self)
	}
	return err
}

// isLost tells a point that this peer has given up, and no other has.
func (k *keeper) isLost(ctx context.Context, p point) bool {
	name := p.content()
	return k.Copier.Declines(name) && k.Copier.Head(name) == "" && !k.Copier.HeldElsewhere(ctx, name)
}
