package survey

import (
	"slices"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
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
		covered := slices.ContainsFunc(cp.Affected(), func(v checkpoint.Volume) bool { return is(v.Claim) })
		unproven := func(g checkpoint.VolumeGroup) bool {
			return slices.ContainsFunc(g.Claims, is) && g.GoesBack(checkpoint.IfUnserved)
		}
		switch {
		case !covered && !slices.ContainsFunc(cp.Status.Uncovered, is):
		case cp.Holding():
			return "a restore"
		case cp.Spec.Armed && !cp.Pending(), cp.Undecided() && slices.ContainsFunc(cp.Groups(), unproven):
			during = "an update"
		}
	}
	return during
}
