package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/delivery"
)

// gone are the items of the Source that the revision has not.
func (v *Preview) gone() []delivery.Item {
	return filter(v.pass.source.Status.Inventory, func(item delivery.Item) bool { return !slices.Contains(v.Items, item) })
}

// Removals says what becomes of each item that leaves the Source, once the update is good. After a release or a project
// come those of its objects that hold data or stay. A claim that will still be mounted is kept although it says Delete.
func (v *Preview) Removals(ctx context.Context) (all []Change, _ error) {
	x := &pruning{pass: v.pass, gone: v.gone(), withData: v.pass.source.Spec.Prune == delivery.PruneAll}
	add := func(item delivery.Item, keeps bool) {
		change := Change{Item: item, Action: Delete}
		if keeps {
			change.Action = Leave
		}
		if !slices.Contains(all, change) {
			all = append(all, change)
		}
	}
	for _, item := range x.gone {
		members, _, err := x.members(ctx, item)
		if err != nil {
			return nil, x.about(item, err)
		}
		if never := x.source.Spec.Prune == delivery.PruneNever; stageOf(item) == releasesAndProjects {
			if add(item, never); never {
				continue
			}
		}
		for _, member := range members {
			live, err := x.get(ctx, member)
			if live != nil && x.declared[member] == nil && x.mayPrune(item, live) {
				var keeps bool
				if keeps, err = x.keeps(ctx, live); keeps || member == item || HoldsData(member) {
					add(member, keeps)
				}
			}
			if err != nil {
				return nil, x.about(member, err)
			}
		}
	}
	return all, nil
}

// mayPrune tells whether the rules of pruning decide about an object of an item. Of a project, they do only for data.
func (x *pruning) mayPrune(item delivery.Item, live *object) bool {
	if is(item, kindProject) {
		return kindOf(live) == kindClaim && live.GetLabels()[alias.KindLabel] != alias.Copy
	}
	return ownerOf(live) == x.source.Owner()
}

// checkRename refuses a new project that seems to be one that leaves, under another name: it would begin with empty
// volumes. The objects are the new project's, unless the dry run has failed with refusal.
func (h *rehearsal) checkRename(ctx context.Context, preview *Preview, objects []*object, refusal error) error {
	for _, former := range filter(preview.gone(), func(item delivery.Item) bool { return is(item, kindProject) }) {
		members, _, err := h.members(ctx, former)
		if err != nil {
			return h.about(former, err)
		}
		both := filter(members, func(item delivery.Item) bool {
			return slices.ContainsFunc(objects, func(o *object) bool { return o.GetName() == item.Name && is(item, kindOf(o)) })
		})
		var why string
		switch {
		case hasFinding(refusal, func(f compose.Finding) bool { return f.PortHolder == former.Namespace }):
			why = "needs a port"
		case slices.ContainsFunc(both, HoldsData) && slices.ContainsFunc(both, isWorkload):
			why = "has a service and a volume"
		default:
			continue
		}
		return fmt.Errorf("it is new, and %s of the project %s, which this revision removes. If it is the same, write "+
			"`name: %[2]s` into its file: volumes do not move. If not, remove %[2]s in an earlier commit", why, former.Name)
	}
	return refusal
}
