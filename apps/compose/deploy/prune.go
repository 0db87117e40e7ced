package deploy

import (
	"context"
	"slices"
	"strings"
)

// prune deletes what an earlier plan had and this one has not. It deletes no claim with a service's data.
func (u *upgrade) prune(ctx context.Context) error {
	if slices.ContainsFunc(u.changes, func(c *change) bool { return c.newPods }) {
		if err := u.pruneCopies(ctx); err != nil {
			return err
		}
	}
	stale := u.unplanned()
	if !slices.ContainsFunc(stale, isContent) {
		return u.deleteAll(ctx, stale)
	}
	// Earlier templates keep theirs, for `rollout undo`. The workloads are read again: some were removed meanwhile.
	users, err := u.list(ctx, append(snapshotKinds(), kindRevision)...)
	if err != nil {
		return err
	}
	var specs strings.Builder
	for _, o := range users {
		specs.WriteString(jsonOf([]any{o.Object["spec"], o.Object["data"]}))
	}
	return u.deleteAll(ctx, filter(stale, func(o *object) bool {
		return !isContent(o) || !names(specs.String(), o)
	}))
}

// unplanned are the objects beside workloads and claims that only an earlier plan had.
func (u *upgrade) unplanned() []*object {
	return filter(u.before.objects.of(supportKinds()...), func(o *object) bool {
		if !u.made(o) || u.planned[keyOf(o)] {
			return false
		}
		if workloadOf(o) == "" { // a service that is left alone may need it
			return len(u.others) == 0
		}
		return !slices.ContainsFunc(u.others, func(w *workload) bool { return w.Name == workloadOf(o) })
	})
}

func isContent(o *object) bool { return o.GetKind() == kindConfigMap || o.GetKind() == kindSecret }

// names tells whether specs, in JSON, name an object: in any of the many fields that can.
func names(specs string, o *object) bool { return strings.Contains(specs, `"`+o.GetName()+`"`) }
