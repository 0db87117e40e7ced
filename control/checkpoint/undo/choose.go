package undo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// Choose finds the Checkpoint that an undo with data goes back to: that of the revision with a number, or for 0 the
// newest. An undo that is under way comes before both.
func (c Client) Choose(ctx context.Context, w checkpoint.Workload, number int64) (*checkpoint.Checkpoint, error) {
	all, err := c.Checkpoints.List(ctx, w.Namespace)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("list the Checkpoints of namespace %s: %w", w.Namespace, err)
	}
	history, err := c.Checkpoints.History(ctx, w)
	if err != nil {
		return nil, err
	}
	cp, err := choose(checkpoint.Of(all, w.Kind, w.Name), w, history, number)
	if err != nil {
		return nil, refuse("%s/%s %v", strings.ToLower(w.Kind), w.Name, err)
	}
	return cp, nil
}

// choose is given the workload's, the newest first. Its error continues a sentence that names the workload.
// It never falls back to an older one, which would take back more than the user expects.
func choose(own []*checkpoint.Checkpoint, w checkpoint.Workload, h checkpoint.History, number int64) (
	*checkpoint.Checkpoint, error) {
	if i := slices.IndexFunc(own, (*checkpoint.Checkpoint).Undoing); i >= 0 {
		return own[i], nil
	}
	list := fmt.Sprintf("`rookery -n %s get checkpoints`", w.Namespace)
	i := slices.IndexFunc(own, func(cp *checkpoint.Checkpoint) bool {
		was, _ := cp.Workload(w.Kind, w.Name)
		if cp.Pending() && was.Revision != "" && was.Revision == h.Current() { // a revert, for which it is never taken
			return false
		}
		v := h.Version(was.Revision)
		return number == 0 || v != nil && v.Number == number
	})
	switch {
	case i < 0 && number != 0:
		return nil, fmt.Errorf("has no Checkpoint with the data of revision %d: see %s", number, list)
	case i < 0:
		return nil, errors.New("has no Checkpoint. One is taken before each update of a workload with replicated volumes, " +
			"and expires after some days; without --with-data only the version goes back")
	}
	switch cp := own[i]; {
	case !cp.LeaderUndoes():
		return nil, fmt.Errorf("was updated by %s, which would apply the new version again: use `rookery sync undo --with-data`. "+
			"If it has no good revision, `rookery sync remove` it, and try this again half a minute later",
			cp.Spec.By)
	case cp.Restored() && !cp.Restorable():
		return nil, fmt.Errorf("was already rolled back to Checkpoint %s: "+
			"--to-revision chooses an earlier one of %s", cp.Name, list)
	case cp.Pending():
		return nil, errors.New("has an update of which no pod has started, so its data is unchanged: leave out --with-data")
	case !cp.Restorable() || cp.DeletionTimestamp != nil:
		return nil, fmt.Errorf("was updated without snapshots (%s): --to-revision chooses an earlier one of %s",
			cp.Status.Message, list)
	case slices.ContainsFunc(own, (*checkpoint.Checkpoint).Holding):
		return nil, fmt.Errorf("is being restored from another Checkpoint: see %s", list)
	}
	return own[i], nil
}
