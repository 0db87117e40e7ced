package restore

import (
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// NewerKept narrows the data that the peers keep to what a person may want instead of the files of a backup made at a
// time: the newest of each of the request's claims, if it may be newer. Claims that the plan does not give the backup's
// files are left out, and so are the peers that did not answer if it restores no claim. plan is nil if the restore is
// refused.
func NewerKept(kept inventory.KeptData, made time.Time, r Request, plan *Plan) (newer inventory.KeptData) {
	restored := func(claim string) bool {
		return plan == nil || slices.ContainsFunc(plan.Steps, func(s Step) bool {
			return s.Kind == kindClaim && s.Action != Keep && s.Action != Skip &&
				(claim == "" || s.Name == claim || r.As != "")
		})
	}
	for _, k := range kept.Items {
		claim, here := strings.CutPrefix(k.Claim, r.Namespace+"/")
		if here && (r.Claim == "" || claim == r.Claim) && k.Kind != "snapshot" && !latest(k).Before(made) && restored(claim) {
			newer.Items = append(newer.Items, k)
		}
	}
	slices.SortStableFunc(newer.Items, func(a, b inventory.Kept) int { return latest(b).Compare(latest(a)) })
	offered := map[string]bool{}
	newer.Items = slices.DeleteFunc(newer.Items, func(k inventory.Kept) (again bool) {
		again, offered[k.Claim] = offered[k.Claim], true
		return again
	})
	if restored("") {
		newer.Unasked = kept.Unasked
	}
	return newer
}

// latest is when kept data may last have been written to.
func latest(k inventory.Kept) time.Time {
	if k.Snapshot != "" && k.At != nil {
		return *k.At
	}
	return k.Since
}
