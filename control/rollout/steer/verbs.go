package steer

import (
	"reflect"
	"time"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

// change is what a verb does to a Deployment.
type change struct {
	mark   *rollout.Mark // of the new version; nil: it stays
	paused *bool         // spec.paused; nil: it stays
	done   string        // is printed behind the Deployment's name
}

// Verb is something that a person does to an update.
type Verb struct {
	Name, Short string
	// decide is given the mark of u.Next, which it may change, or nil.
	decide func(u Update, m *rollout.Mark) (change, error)
}

// Refusal is why a verb does not apply. It continues a sentence that names the Deployment.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// Changes tells whether the verb would change an update as it is now.
func (v Verb) Changes(u Update) bool {
	before := rollout.MarkOf(u.Next)
	c, err := v.decide(u, rollout.MarkOf(u.Next))
	return err == nil && (c.paused != nil || c.mark != nil && !reflect.DeepEqual(c.mark, before))
}

// Verbs are all that there are.
func Verbs() []Verb {
	return []Verb{
		{"promote", "End the current step of a canary or blue/green update", promote},
		{"abort", "Take the new version back, and leave the Deployment's template as it is", abort},
		{"retry", "Try a version again that was taken back", tryAgain},
		{"pause", "Pause a Deployment, or the current step of its canary or blue/green update", pause},
		{"resume", "Resume a paused Deployment or step", resume},
	}
}

func promote(u Update, m *rollout.Mark) (change, error) {
	if !u.underWay() {
		return change{}, Refusal("has no canary or blue/green update under way")
	}
	m.Promote(u.Way, time.Now())
	return change{mark: m, done: "promoted: " + rollout.Describe(m, u.Way)}, nil
}

func abort(_ Update, m *rollout.Mark) (change, error) {
	switch {
	case m == nil:
		return change{}, Refusal("has no update under way that can be aborted: `rollout undo` goes back to the revision before")
	case m.Undone != "":
		return change{done: "already taken back"}, nil
	}
	takeBack(m)
	return change{mark: m, done: "taken back"}, nil
}

// takeBack marks a version as taken back by a person.
func takeBack(m *rollout.Mark) {
	m.TakeBack("somebody has asked for that", time.Now())
	m.Aborted = true
}

func tryAgain(_ Update, m *rollout.Mark) (change, error) {
	if m == nil || m.Undone == "" {
		return change{}, Refusal("has no version that was taken back")
	}
	m.Retry(time.Now())
	return change{mark: m, done: "tried again"}, nil
}

func pause(u Update, m *rollout.Mark) (change, error) {
	switch {
	case u.underWay() && !m.Passed && !m.Served:
		m.Paused = true
		return change{mark: m, done: "paused"}, nil
	case u.Spec.Paused:
		return change{}, Refusal("is already paused")
	}
	return change{paused: new(true), done: "paused"}, nil
}

// resume ends both kinds of pause: another kubectl pauses a step by spec.paused.
func resume(u Update, m *rollout.Mark) (change, error) {
	c := change{done: "resumed"}
	if u.Spec.Paused {
		c.paused = new(false)
	}
	if m != nil && (m.Paused || u.underWay()) {
		m.Paused, c.mark = false, m
	}
	if c.paused == nil && c.mark == nil {
		return c, Refusal("is not paused")
	}
	return c, nil
}
