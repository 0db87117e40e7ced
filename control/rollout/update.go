package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// update is one that is under way: there is a new and a stable version.
type update struct {
	Facts
	versions
	mark *Mark // of the new version, which is changed here
	out  *Decision
	// spare is how many pods more there may be beside those that the stable version and the step need; it may be negative.
	spare int32
	most  int32 // pods of all versions while a step is taken; 0: none is
}

// begin makes the mark of a new attempt. Going back takes no steps. Only a switch of all connections at once stays that,
// because its versions must not answer at the same time.
func (u *update) begin() {
	u.mark = &Mark{Began: u.Now, Stable: hashOf(u.stable), Served: u.goesBack()}
	if len(u.Way.Steps) == 0 {
		return
	}
	first := u.Way.Steps[0]
	if u.mark.Served {
		u.mark.Passed = first.Percent < 100
		u.out.tell(false, "UpdateBack", "Version %s has served before, and replaces version %s without steps", hashOf(u.next), hashOf(u.stable))
		return
	}
	// A rolling update that was under way before there were steps is not turned round.
	u.mark.Passed = MarkOf(u.next) == nil && scale(u.next) > first.pods(u.total())
}

func (u *update) decide() {
	u.mark.Stable = hashOf(u.stable)
	role, replicas := TrafficNew, scale(u.next)
	if u.mark.Undone == "" {
		if why := u.failure(); why != "" && !u.deferred() {
			u.mark.TakeBack(why, u.Now)
			u.out.tell(true, "UpdateUndone", "Version %s is taken back: %s. Version %s has all connections. "+
				"`rookery -n %s rollout retry %s` tries it again", hashOf(u.next), why, hashOf(u.stable), u.Deployment.Namespace, u.Deployment.Name)
		}
	}
	switch {
	case u.mark.Undone != "":
		// Kubernetes scales it down: see View.
		u.mark.Weight, u.mark.Passed = 0, false // an older program writes only the reason
		if role = TrafficOld; replicas == 0 && !u.ends(u.next) {
			role = ""
		}
	case len(u.Way.Steps) == 0:
		role = "" // each pod is as good as the others
		u.mark.Passed = available(u.next) >= u.total() && scale(u.stable) == 0 && !u.deferred()
	case u.mark.Passed:
		u.mark.Weight = max(u.mark.Weight, u.ready())
	default:
		if need := u.step(); !u.mark.Passed {
			u.most = u.total() + need
			// What it has more is of use while there are too few pods without it.
			replicas = max(need, min(replicas, u.total()-available(u.stable)))
			u.spare = need - replicas
		}
	}
	u.out.Sets = append(u.out.Sets, Change{Set: u.next, Mark: u.mark, Role: role, Scale: replicas, Most: u.most})
	u.rest()
}

func (u *update) deferred() bool {
	if u.Deferred == nil || !u.Deferred() {
		return false
	}
	u.again(u.Now.Add(look))
	return true
}

// total is how many pods the user wants.
func (u *update) total() int32 { return replicas(u.Deployment) }

// ready is the new version's part of the pods that are available, in percent.
func (u *update) ready() int {
	mine, all := available(u.next), available(u.next)+available(u.stable)
	if all == 0 {
		return 0
	}
	return int(100 * mine / all)
}

// step goes on with the steps, and returns how many pods the new version needs.
func (u *update) step() int32 {
	for {
		if u.mark.Step >= len(u.Way.Steps) {
			u.mark.Passed, u.mark.Since, u.mark.Began = true, nil, u.Now
			u.out.tell(false, "UpdatePassed", "Version %s has passed all steps and replaces version %s", hashOf(u.next), hashOf(u.stable))
			return scale(u.next)
		}
		step := u.Way.Steps[u.mark.Step]
		need := step.pods(u.total())
		isReady := scale(u.next) >= need && available(u.next) >= need
		if u.mark.Since == nil {
			if !isReady || u.Listed(u.next) < need { // else the old version would go on to get the share of those that are missing
				return need
			}
			u.mark.Since, u.mark.Weight = new(u.Now), step.Percent
			if u.mark.Served {
				u.mark.Passed = true
				return need
			}
			u.out.tell(false, "UpdateStep", "Version %s gets %d%% of the new connections%s", hashOf(u.next), step.Percent, lasting(step))
		}
		over := u.mark.Since.Add(step.For)
		if u.mark.Paused || u.Deployment.Spec.Paused || step.For == 0 || !isReady {
			return need
		}
		if u.Now.Before(over) {
			u.again(over)
			return need
		}
		u.mark.Step++
		u.mark.Began, u.mark.Since = u.Now, nil
	}
}

func lasting(s Step) string {
	if s.For == 0 {
		return " until somebody promotes it"
	}
	return fmt.Sprintf(" for %v", s.For)
}

// rest is what becomes of the other versions. While steps are taken, the stable one gets all the pods that the Deployment
// asks for, and older attempts go as soon as they are not needed for that.
func (u *update) rest() {
	stepping := !u.mark.Passed && u.mark.Undone == "" && len(u.Way.Steps) > 0
	missing := max(0, u.total()-available(u.stable)-available(u.next))
	for _, set := range u.others {
		switch {
		case scale(set) == 0 && (set.Labels[TrafficLabel] == "" || !u.ends(set)):
			u.out.leave(set, retired(set, u.stable), "")
		case stepping:
			keep := min(scale(set), missing)
			missing -= keep
			u.spare -= keep
			u.out.Sets = append(u.out.Sets, Change{Set: set, Mark: retired(set, u.stable), Role: TrafficOld, Scale: keep, Most: u.most})
		default:
			u.out.leave(set, retired(set, u.stable), TrafficOld)
		}
	}
	if !stepping {
		u.out.leave(u.stable, &Mark{Passed: true}, "")
		return
	}
	pods := min(u.total(), max(scale(u.stable), u.total()+u.spare))
	u.out.Sets = append(u.out.Sets, Change{Set: u.stable, Mark: &Mark{Passed: true}, Scale: pods, Most: u.most})
	all := int32(0)
	for _, c := range u.out.Sets {
		all += c.Scale
	}
	if next := &u.out.Sets[0]; all > u.most { // it waits until older attempts have gone
		next.Scale = min(next.Scale, max(scale(u.next), next.Scale-(all-u.most)))
	}
	// What grows is written last: a leader that dies between two writes leaves no more pods than there may be.
	growth := func(c Change) int32 { return max(0, c.Scale-scale(c.Set)) }
	slices.SortStableFunc(u.out.Sets, func(a, b Change) int { return cmp.Compare(growth(a), growth(b)) })
}

// again has Plan be asked at that time at the latest.
func (u *update) again(at time.Time) {
	if u.out.Next.IsZero() || at.Before(u.out.Next) {
		u.out.Next = at
	}
}
