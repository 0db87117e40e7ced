package plan

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// maxMessage keeps a status small, in bytes.
const maxMessage = 2000

// Record notes a failure. One that lasts keeps its time, and its message while only numbers in it change, such as a
// connection's port: a site that is offline writes nothing.
func Record(status *delivery.Status, failure delivery.Failure) {
	failure.Message = shorten(failure.Message)
	at := slices.IndexFunc(status.Failures, func(f delivery.Failure) bool { return f.Step == failure.Step })
	switch {
	case at < 0 && failure.Step == delivery.StepFetch: // first, since all others are of what the origin had before
		status.Failures = slices.Insert(status.Failures, 0, failure)
		return
	case at < 0:
		status.Failures = append(status.Failures, failure)
		return
	}
	known, numbers := &status.Failures[at], regexp.MustCompile(`[0-9]{4,}`)
	known.Final, known.Ports = failure.Final, failure.Ports
	if known.Revision != failure.Revision ||
		numbers.ReplaceAllString(known.Message, "") != numbers.ReplaceAllString(failure.Message, "") {
		known.Revision, known.Message = failure.Revision, failure.Message
	}
}

// Clear forgets the failures of steps.
func Clear(status *delivery.Status, steps ...delivery.Step) {
	status.Failures = slices.DeleteFunc(status.Failures, func(f delivery.Failure) bool {
		return slices.Contains(steps, f.Step)
	})
}

// Fails reports whether a step has a failure.
func Fails(status delivery.Status, step delivery.Step) bool {
	return slices.ContainsFunc(status.Failures, func(f delivery.Failure) bool { return f.Step == step })
}

// Final reports whether applying has failed in a way that is not tried again by itself.
func Final(status delivery.Status) bool {
	return slices.ContainsFunc(status.Failures, func(f delivery.Failure) bool { return f.Final })
}

// Few are the first of many warnings.
func Few(warnings []string) (few []string) {
	const most = 10
	for _, warning := range warnings[:min(most, len(warnings))] {
		few = append(few, shorten(warning))
	}
	if len(warnings) > most {
		few = append(few, "there are more warnings: `rookery sync diff` shows all")
	}
	return few
}

// shorten also makes one line of joined errors.
func shorten(message string) string {
	return printable.Short(strings.NewReplacer(":\n  ", ": ", ":\n", ": ", "\n", "; ").Replace(strings.TrimSpace(message)), maxMessage)
}
