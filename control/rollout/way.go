package rollout

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/duration"
)

const (
	// UpdateAnnotation of a Deployment says how its next version gets its connections, see [ParseWay].
	UpdateAnnotation = "rookery.io/update"
	// UndoAnnotation has a rolling update taken back by itself, too, if it is [UndoAuto].
	UndoAnnotation = "rookery.io/undo"
	// UndoAuto is the only value of UndoAnnotation.
	UndoAuto = "auto"

	canary, blueGreen = "canary", "blue-green"
	// keepOld is how long the old version is kept after a blue/green switch, for a way back that takes a second.
	keepOld = 10 * time.Minute
	// maxAnnotation is in bytes. There are 100 steps at most, and this leaves 40 for each.
	maxAnnotation = 4096
)

// Way is how a new version replaces the old one.
type Way struct {
	// Steps are taken one after the other, each when the pods that it needs are ready; none: a rolling update.
	Steps []Step
	// Undo: a version that fails is taken back.
	Undo bool
}

// Step is a share of the new connections that the new version gets.
type Step struct {
	Percent int
	Pods    int           // that it needs, in percent of the Deployment's replicas; at least one
	For     time.Duration // 0: until somebody promotes it
}

// ParseWay reads the annotations of a Deployment. UpdateAnnotation is one of
//
//	canary 5% 10m, 25% 10m, 50%
//	blue-green
//	blue-green 1h
//
// The time of a canary's step is how long it lasts; without one it waits for a person. That of blue-green is how
// long the old version is kept. An error says what is wrong, and in which column.
func ParseWay(annotations map[string]string) (Way, error) {
	for _, key := range []string{UpdateAnnotation, UndoAnnotation} {
		if n := len(annotations[key]); n > maxAnnotation {
			return Way{}, fmt.Errorf("annotation %s has %d bytes: shorten it to %d at most", key, n, maxAnnotation)
		}
	}
	w, err := parseUpdate(annotations[UpdateAnnotation])
	if err != nil {
		return Way{}, fmt.Errorf("annotation %s: %w", UpdateAnnotation, err)
	}
	switch undo := annotations[UndoAnnotation]; undo {
	case "":
	case UndoAuto:
		w.Undo = true
	default:
		return Way{}, fmt.Errorf("annotation %s is %q: the only value is %q", UndoAnnotation, undo, UndoAuto)
	}
	return w, nil
}

// word is a part of an annotation.
type word struct {
	text   string
	column int // from 1, in characters
}

func (w word) wrong(format string, args ...any) error {
	return fmt.Errorf("column %d: "+format, append([]any{w.column}, args...)...)
}

func words(s string) (all []word) {
	column, start := 1, 0
	var text strings.Builder
	end := func() {
		if text.Len() > 0 {
			all = append(all, word{text.String(), start})
		}
		text.Reset()
	}
	for _, c := range s {
		switch {
		case c == ' ' || c == '\t' || c == '\n' || c == '\r':
			end()
		case c == ',':
			end()
			all = append(all, word{",", column})
		default:
			if text.Len() == 0 {
				start = column
			}
			text.WriteRune(c)
		}
		column++
	}
	end()
	return all
}

func parseUpdate(s string) (Way, error) {
	all := words(s)
	if len(all) == 0 {
		return Way{}, nil
	}
	switch kind, rest := all[0], all[1:]; kind.text {
	case canary:
		steps, err := parseSteps(rest, len([]rune(s))+1)
		return Way{Steps: steps, Undo: true}, err
	case blueGreen:
		step := Step{Percent: 100, Pods: 100, For: keepOld}
		if len(rest) > 1 {
			return Way{}, rest[1].wrong("%q is unexpected: "+
				"%s takes only the time for which the old version is kept, such as 10m", rest[1].text, blueGreen)
		}
		if len(rest) == 1 {
			var err error
			if step.For, err = parseTime(rest[0]); err != nil {
				return Way{}, err
			}
		}
		return Way{Steps: []Step{step}, Undo: true}, nil
	default:
		return Way{}, kind.wrong("%q is not an update strategy: use %q, as in \"canary 5%% 10m, 50%% 10m\", or %q",
			kind.text, canary, blueGreen)
	}
}

func parseSteps(all []word, end int) (steps []Step, err error) {
	for {
		if len(all) == 0 {
			return nil, word{column: end}.wrong("a step is missing, such as \"5%% 10m\"")
		}
		number, ok := strings.CutSuffix(all[0].text, "%")
		percent, err := strconv.Atoi(number)
		if !ok || err != nil || percent < 1 || percent > 100 {
			return nil, all[0].wrong("%q is not a percentage: write 1%% to 100%%", all[0].text)
		}
		if n := len(steps); n > 0 && percent <= steps[n-1].Percent {
			return nil, all[0].wrong("%d%% is not more than the step before", percent)
		}
		step := Step{Percent: percent, Pods: percent}
		if all = all[1:]; len(all) > 0 && all[0].text != "," {
			if step.For, err = parseTime(all[0]); err != nil {
				return nil, err
			}
			all = all[1:]
		}
		steps = append(steps, step)
		if len(all) == 0 {
			return steps, nil
		}
		if all[0].text != "," {
			return nil, all[0].wrong("%q: a comma is missing before the next step", all[0].text)
		}
		all = all[1:]
	}
}

func parseTime(w word) (time.Duration, error) {
	d, err := duration.Parse(w.text)
	if err != nil || d <= 0 {
		return 0, w.wrong("%q is not a duration: write it as 30s, 10m or 2h", w.text)
	}
	return d, nil
}

// Possible says why two versions of a Deployment cannot run beside each other; nil: they can.
func Possible(d *appsv1.Deployment, oneWriter func(claim string) bool) error {
	if d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType {
		return errors.New("its strategy is Recreate, so that two versions never run at the same time")
	}
	for _, v := range d.Spec.Template.Spec.Volumes {
		if claim := claimref.Named(&v); claimref.Borrowed(&v) != "" || claim != "" && oneWriter(claim) {
			return fmt.Errorf("its claim %s can be used on one machine at a time", claim)
		}
	}
	return nil
}
