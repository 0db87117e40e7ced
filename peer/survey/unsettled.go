package survey

import (
	"slices"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// unsettled is [inventory.Volume.Unsettled]. An update counts from the start of its new version until it is over, and
// beyond that while no version has served on the data.
func unsettled(r lifecycle.Record, checkpoints []*checkpoint.Checkpoint) (during string) {
	if r.Restore.Name != "" {
		return "a restore"
	}
	for _, cp := range checkpoints {
		is := func(claim string) bool { return cp.Namespace+"/"+claim == r.Claim }
		covered := slices.ContainsFunc(cp.Status.Volumes, func(v checkpoint.Volume) bool { return is(v.Claim) })
		switch {
		case !covered && !slices.ContainsFunc(cp.Status.Uncovered, is):
		case cp.Holding():
			return "a restore"
		case cp.Spec.Armed && !cp.Pending(), cp.Undecided() && len(cp.Status.Outcome.Changed) > 0:
			during = "an update"
		}
	}
	return during
}
