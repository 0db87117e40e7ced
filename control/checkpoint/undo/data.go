package undo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// PreviewData says what [checkpoint.Client.RestoreData] takes back for a claim, or why it would refuse.
func (c Client) PreviewData(ctx context.Context, ref checkpoint.Ref, claim string) (
	cp *checkpoint.Checkpoint, part checkpoint.Part, err error) {
	list := fmt.Sprintf("`rookery -n %s get checkpoints`", ref.Namespace)
	if cp, err = c.Checkpoints.Observed(ctx, ref); err != nil {
		return nil, part, err
	} else if cp == nil {
		return nil, part, refuse("namespace %s has no Checkpoint %q: see %s", ref.Namespace, ref.Name, list)
	}
	var claims []string
	for _, v := range cp.Status.Volumes {
		claims = append(claims, v.Claim)
	}
	switch part = cp.Select(checkpoint.Request{Claims: []string{claim}}).Part; {
	case cp.Holding():
		err = refuse("Checkpoint %s is being restored: see `rookery status`", ref)
	case !cp.Restorable() && !cp.Restored():
		err = refuse("Checkpoint %s has no snapshots: choose another of %s", ref, list)
	case !slices.Contains(claims, claim):
		err = refuse("Checkpoint %s has no claim %q, only %s", ref, claim, strings.Join(claims, ", "))
	case len(part.Claims) == 0:
		err = refuse("claim %s was already restored from Checkpoint %s. A new claim can be created from its VolumeSnapshot %s",
			claim, ref, cp.Status.Volumes[slices.Index(claims, claim)].Snapshot)
	case len(cp.Status.Outcome.Usage) == 0 && len(claims) > 1:
		err = refuse("Checkpoint %s does not record which of its claims belong together: "+
			"`rollout undo --with-data` or `sync undo --with-data` takes back all", ref)
	default:
		err = c.stillFailing(ctx, cp, part)
	}
	return cp, part, err
}

// stillFailing refuses while the version that has failed would start on the restored data, which goes back only once.
func (c Client) stillFailing(ctx context.Context, cp *checkpoint.Checkpoint, part checkpoint.Part) error {
	for _, key := range part.Workloads {
		kind, name, _ := strings.Cut(key, "/")
		w, listed := cp.Workload(kind, name)
		if seen := cp.Status.Outcome; !listed || !seen.Tracked || !seen.Usage[key].Failing() || seen.Usage[key].Undone {
			continue
		}
		if h, err := c.Checkpoints.History(ctx, w); err != nil {
			return err
		} else if h.Object != nil && h.Current() != w.Revision {
			return refuse("%s has a new version that has never served, and would start again on the restored data: take "+
				"that back first, with `rookery rollout undo` or `rookery sync undo`", key)
		}
	}
	return nil
}
