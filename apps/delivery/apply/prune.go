package apply

import (
	"context"
	"errors"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// pruning is one removal of items.
type pruning struct {
	*pass
	gone     []delivery.Item
	withData bool
}

// upgrading is true for the objects that a new revision of a release drops. No inventory would remember those that stay.
func (x *pruning) upgrading() bool { return len(x.gone) == 0 }

// Prune deletes those of the items that still are this Source's, and returns those that it keeps: what holds data,
// unless withData is set, what an annotation or the Source's policy keeps, and what the Source or a pod needs. These
// may be objects from inside a release or a project, and may be given to Prune again.
func (a *Applier) Prune(ctx context.Context, gone []delivery.Item, withData bool) (retained []delivery.Item, _ error) {
	x := &pruning{pass: a.begin(), gone: gone, withData: withData}
	return x.inStages(gone, func(item delivery.Item) ([]delivery.Item, error) {
		switch groupKind(item).String() {
		case kindRelease:
			return x.pruneRelease(ctx, item)
		case kindProject:
			return x.pruneProject(ctx, item)
		}
		return x.pruneObject(ctx, item, func(live *object) (bool, error) { return x.isInUse(ctx, live) })
	})
}

// inStages prunes each item, in the reverse order of applying.
func (x *pruning) inStages(items []delivery.Item, prune func(delivery.Item) ([]delivery.Item, error)) (
	retained []delivery.Item, _ error) {
	var errs []error
	for _, group := range backwards(items) {
		kept := make([][]delivery.Item, len(group))
		errs = append(errs, each(group, func(i int, item delivery.Item) (err error) {
			kept[i], err = prune(item)
			return x.about(item, err)
		}))
		for _, item := range slices.Concat(kept...) {
			if !slices.Contains(retained, item) {
				retained = append(retained, item)
			}
		}
	}
	return retained, errors.Join(errs...)
}

// pruneObject returns the item if it stays although it has left the Source. moved tells whether another part of the
// Source has it now.
func (x *pruning) pruneObject(ctx context.Context, item delivery.Item, moved func(*object) (bool, error)) (
	[]delivery.Item, error) {
	live, err := x.get(ctx, item)
	if live == nil || ownerOf(live) != x.source.Owner() || live.GetDeletionTimestamp() != nil {
		return nil, err
	}
	if moved, err := moved(live); moved || err != nil {
		return nil, err
	}
	if keeps, err := x.keeps(ctx, live); keeps || err != nil {
		return []delivery.Item{item}, err
	}
	if mounted, err := x.isMounted(ctx, live); mounted || err != nil {
		return []delivery.Item{item}, err
	}
	return nil, x.delete(ctx, live)
}

func (p *pass) delete(ctx context.Context, live *object) error {
	resource, err := p.resourceOf(live)
	if err == nil {
		err = deleteObject(ctx, resource, live, metav1.DeletePropagationBackground)
	}
	if err == nil {
		p.cfg.Log.Info("pruned", "object", itemOf(live).String())
	}
	return err
}

// isInUse tells whether an object is part of one of the Source's releases or projects, or of a project that another
// Source has now: that does not label the project's claims.
func (x *pruning) isInUse(ctx context.Context, live *object) (bool, error) {
	holder, has := holderOf(live)
	if !has {
		return false, nil
	}
	if is(holder, kindProject) {
		record, err := x.projectRecord(ctx, holder)
		if err != nil || record != nil && ownerOf(record) != "" && ownerOf(record) != x.source.Owner() {
			return true, err
		}
	}
	members, _, err := x.members(ctx, holder)
	return slices.Contains(members, itemOf(live)), err
}

// members are the objects of an item: the item itself, unless it is a release or a project. Of one that is not this
// Source's there are none. state changes when such a holder itself does, and is empty if it is not there.
func (p *pass) members(ctx context.Context, item delivery.Item) (members []delivery.Item, state string, _ error) {
	switch groupKind(item).String() {
	case kindRelease:
		return p.releaseMembers(ctx, item)
	case kindProject:
		return p.projectMembers(ctx, item)
	}
	return []delivery.Item{item}, "object", nil
}
