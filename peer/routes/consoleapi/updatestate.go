package consoleapi

import (
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	deploymentutil "k8s.io/kubectl/pkg/util/deployment"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/control/rollout/steer"
)

// state is how a Deployment is updated, and where its update is.
type state struct {
	Strategy string   `json:"strategy"` // rolling, canary or blue-green
	Steps    []step   `json:"steps"`
	Paused   bool     `json:"paused"`  // by its spec
	Actions  []string `json:"actions"` // the verbs that would change something now
	Attempt  *attempt `json:"attempt,omitempty"`
}

type step struct {
	Percent int     `json:"percent"`
	Seconds float64 `json:"seconds"` // 0: until somebody promotes it
}

// attempt is a version that is being tried, or was taken back.
type attempt struct {
	State          string    `json:"state"` // waiting (for the step's pods), running, paused, passed or taken-back
	Description    string    `json:"description"`
	Step           int       `json:"step"`   // from 0
	Weight         int       `json:"weight"` // its share of the new connections, in percent
	Since          time.Time `json:"since,omitzero"`
	Ends           time.Time `json:"ends,omitzero"`    // of the step; zero: not by itself
	Reason         string    `json:"reason,omitempty"` // why it was taken back
	Revision       int64     `json:"revision"`
	StableRevision int64     `json:"stableRevision"`
}

func stateOf(u steer.Update) state {
	s := state{Strategy: "rolling", Steps: []step{}, Paused: u.Spec.Paused, Actions: []string{}, Attempt: attemptOf(u)}
	if len(u.Way.Steps) > 0 {
		s.Strategy = strings.Fields(u.Annotations[rollout.UpdateAnnotation])[0]
	}
	for _, each := range u.Way.Steps {
		s.Steps = append(s.Steps, step{each.Percent, each.For.Seconds()})
	}
	for _, verb := range steer.Verbs() {
		if verb.Changes(u) {
			s.Actions = append(s.Actions, verb.Name)
		}
	}
	return s
}

// attemptOf is nil if no version is tried.
func attemptOf(u steer.Update) *attempt {
	m := rollout.MarkOf(u.Next)
	if m == nil {
		return nil
	}
	a := &attempt{
		State: "running", Description: rollout.Describe(m, u.Way), Step: m.Step, Weight: m.Weight, Reason: m.Undone,
		Revision: revision(u.Next), StableRevision: revision(u.Stable),
	}
	if m.Since != nil {
		a.Since = *m.Since
	}
	switch {
	case m.Undone != "":
		a.State = "taken-back"
	case len(u.Way.Steps) == 0 && !m.Served:
		a.Description = "a rolling update, which is taken back if it fails"
	case m.Passed || m.Served || m.Step >= len(u.Way.Steps):
		a.State = "passed"
	case m.Paused || u.Spec.Paused:
		a.State = "paused"
	case m.Since == nil:
		a.State = "waiting"
	case u.Way.Steps[m.Step].For > 0:
		a.Ends = m.Since.Add(u.Way.Steps[m.Step].For)
	}
	return a
}

// revision is 0 if somebody has written something else into the annotation.
func revision(set *appsv1.ReplicaSet) int64 {
	n, err := deploymentutil.Revision(set)
	if err != nil {
		return 0
	}
	return n
}
