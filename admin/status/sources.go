package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/window"
)

const (
	// offlineTime is how long an uplink may be down before that is a warning. The site goes on with what it has.
	offlineTime = 30 * time.Minute
	// pullTime is what the images of a revision may take on a slow uplink.
	pullTime = 2 * time.Hour
)

// sources are the problems that the status of each Source tells.
func (c comparison) sources() (all []adminwire.Problem) {
	for _, s := range c.Sources {
		for _, p := range slices.Concat(failedSteps(s), c.rejection(s), slowUpdate(s), waitingRevision(s, c.Now),
			leftAlone(s), c.retained(s)) {
			all = append(all, c.about(delivery.Kind, s, p))
		}
	}
	return all
}

// syncCommand is a verb of `rookery sync` for a Source.
func syncCommand(verb string, s *delivery.Source) string {
	if s.Namespace == delivery.SiteNamespace {
		return fmt.Sprintf("`rookery sync %s %s`", verb, s.Name)
	}
	return fmt.Sprintf("`rookery sync %s -n %s %s`", verb, s.Namespace, s.Name)
}

func failedSteps(s *delivery.Source) (all []adminwire.Problem) {
	wordings := map[delivery.Step]string{
		delivery.StepFetch: "cannot be fetched", delivery.StepVerify: "refuses %s", delivery.StepRender: "cannot render %s",
		delivery.StepCheck: "fails the dry run of %s", delivery.StepImages: "cannot get the images of %s",
		delivery.StepCheckpoint: "cannot snapshot the data before %s", delivery.StepApply: "cannot apply %s",
		delivery.StepPrune: "cannot prune", delivery.StepUndo: "cannot undo %s", delivery.StepDrift: "cannot correct drift",
		delivery.StepRun: "is not syncing",
	}
	for _, f := range s.Status.Failures {
		what := cmp.Or(wordings[f.Step], "fails at the step "+string(f.Step))
		what = strings.Replace(what, "%s", cmp.Or(f.Revision, "its revision"), 1)
		p := adminwire.Problem{
			ID: strings.ToLower(string(f.Step)), What: reasoned(what, f.Message),
			Do:   stepAdvice(f.Step, s) + "; it is retried automatically, or at once with " + syncCommand("now", s),
			Cure: sourceCure(adminwire.CureSync),
		}
		switch f.Step {
		case delivery.StepFetch, delivery.StepImages:
			if s.Status.Current != nil { // else it has never worked, and somebody waits for it
				p.Patience, p.Early = offlineTime, adminwire.Remark
			}
			offline := slices.ContainsFunc(s.Status.Failures, func(f delivery.Failure) bool { return f.Step == delivery.StepFetch })
			if !offline { // the uplink works, so the image's name may be wrong
				p.Patience = min(p.Patience, busyTime)
			}
		case delivery.StepUndo:
			p.Severity = adminwire.Critical
		case delivery.StepApply:
			if f.Final {
				p.Do = "publish a revision that works, or try this one again with " + syncCommand("now --retry", s)
				p.Cure = sourceCure(adminwire.CureSyncRetry)
			}
		case delivery.StepRun:
			p.Do = adminwire.ReadLog("the leader") + "; `rookery peers` names the leader"
		}
		all = append(all, p)
	}
	return all
}

func (c comparison) rejection(s *delivery.Source) []adminwire.Problem {
	r := s.Status.Rejected
	if r == nil || r.ByHand {
		return nil
	}
	what, do := "has undone "+r.Name, "publish a revision that works, or try this one again with "+syncCommand("now --retry", s)
	cure := sourceCure(adminwire.CureSyncRetry)
	if u := s.Status.Update; u != nil && u.Digest == r.Digest {
		cure = adminwire.Cure{}
		if u.Phase == delivery.Failed {
			return nil // slowUpdate says it
		}
		what, do = "is undoing "+r.Name, "publish a revision that works; "+syncCommand("show", s)+" shows the undo's progress"
	}
	if what = reasoned(what, r.Reason); r.Data != "" {
		what += "; " + c.dataOf(r)
	}
	return []adminwire.Problem{{ID: "rejected", What: what, Do: do, Cure: cure, Crashed: itemObject(r.Crashed)}}
}

func itemObject(item delivery.Item) adminwire.Object {
	return adminwire.Object{Kind: item.Kind, Namespace: item.Namespace, Name: item.Name}
}

func slowUpdate(s *delivery.Source) []adminwire.Problem {
	u := s.Status.Update
	switch {
	case u == nil:
		return nil
	case u.Phase == delivery.Failed:
		why := u.Waiting
		if r := s.Status.Rejected; why == "" && r != nil && r.Digest == u.Digest {
			why = r.Reason
		}
		p := adminwire.Problem{
			ID: "failed", What: reasoned("has applied "+u.Name+", which has failed and is still in place", why),
			Do: "publish a revision that works", Crashed: itemObject(u.Crashed),
		}
		if s.Status.Current != nil {
			p.Do += ", or go back with " + syncCommand("undo", s)
		}
		return []adminwire.Problem{p}
	}
	// An update and its undo may each take the timeout. Beyond that, as for a canary that waits, a person should look.
	patience := 2*cmp.Or(s.Spec.Timeout.Duration, delivery.DefaultTimeout) + busyTime
	if s.Spec.MinReady != nil {
		patience += s.Spec.MinReady.Duration
	}
	doing := cmp.Or(map[delivery.Phase]string{
		delivery.Preparing: "is preparing to apply %s", delivery.Applying: "is applying %s",
		delivery.Watching: "has applied %s, and is checking its health",
	}[u.Phase], "is going back to the revision before %s")
	return []adminwire.Problem{{
		ID: "update", Patience: patience, Early: adminwire.Hidden,
		What: reasoned(fmt.Sprintf(doing, u.Name), u.Waiting), Crashed: itemObject(u.Crashed),
		Do: "this takes longer than it should; " + syncCommand("show", s) + " shows what it waits for",
	}}
}

// waitingRevision is one that waits for no reason that a failure, a hold or the window gives.
func waitingRevision(s *delivery.Source, now time.Time) []adminwire.Problem {
	next := s.Status.Next
	if next == nil || s.Spec.Hold != "" || s.Status.Update != nil || len(s.Status.Failures) > 0 {
		return nil
	}
	if !next.Pulled {
		return []adminwire.Problem{{
			ID: "next", Patience: pullTime, Early: adminwire.Remark, What: "is pulling the images of " + next.Name,
			Do: "wait; if it takes too long, check the connection to the registry",
		}}
	}
	if w, err := window.Parse(s.Spec.Window); s.Spec.Window != "" && err == nil && !w.Open(now) && !next.Urgent {
		return []adminwire.Problem{{
			ID: "window", Severity: adminwire.Remark, What: fmt.Sprintf("has %s ready for its window, %s", next.Name, s.Spec.Window),
			Do: syncCommand("diff", s) + " shows what will change",
		}}
	}
	return []adminwire.Problem{{ID: "next", Patience: longTime, Early: adminwire.Hidden, What: "has " + next.Name + " ready, and does not apply it"}}
}

// leftAlone is what is not as the origin says, and that no step will change.
func leftAlone(s *delivery.Source) (all []adminwire.Problem) {
	if s.Spec.Hold != "" {
		all = append(all, adminwire.Problem{
			ID: "hold", Severity: adminwire.Remark, What: reasoned("is on hold", s.Spec.Hold),
			Do: "end the hold with " + syncCommand("resume", s), Cure: sourceCure(adminwire.CureResume),
		})
	}
	if s.Status.ObservedGeneration < s.Generation && len(s.Status.Failures) == 0 {
		all = append(all, adminwire.Problem{
			ID: "observed", Patience: longTime, Early: adminwire.Hidden, What: "was created or edited, and has not been synced since",
			Do: "`rookery sync list` shows whether other Sources keep the leader busy",
		})
	}
	return all
}
