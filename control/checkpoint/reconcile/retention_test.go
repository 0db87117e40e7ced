package reconcile

import (
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// described makes a Checkpoint of "NAME DAYS VOLUME WORD…". Those whose names begin alike are of one capture.
func described(line string, now time.Time) *checkpoint.Checkpoint {
	words := strings.Fields(line)
	days, _ := strconv.Atoi(words[1])
	at := metav1.NewTime(now.Add(-time.Duration(days)*24*time.Hour - time.Minute))
	cp := &checkpoint.Checkpoint{ObjectMeta: metav1.ObjectMeta{Name: words[0]}, Status: checkpoint.Status{
		Phase: checkpoint.Taken, Since: at, TakenAt: at, Capture: words[0][:1], Volumes: []checkpoint.Volume{{Name: words[2]}},
	}}
	cp.Status.Outcome.Served = true
	for _, word := range words[3:] {
		switch word {
		case "failed":
			cp.Status.Outcome.Served = false
		case "open":
			cp.Spec.Armed = true
		case "asked":
			cp.Spec.Restore = &checkpoint.Request{ID: "1"}
		case "source":
			cp.Spec.By = word
		case "90d":
			cp.Spec.Keep = word
		default:
			cp.Status.Phase = checkpoint.Phase(word)
		}
	}
	return cp
}

func TestRetention(t *testing.T) {
	for name, c := range map[string]struct{ all, expired, spare string }{
		"the newest three of each volume": {"a 4 x, b 3 x, c 2 x, d 1 x, e 5 y", "a", "e b c d"},
		"a week":                          {"a 7 x, b 6 x", "a", "b"},
		"the last good one while updates fail": {
			"a 6 x, b 5 x failed, c 4 x failed, d 3 x failed, e 2 x failed, f 1 x failed", "a c", "d e f"},
		"that for a month":            {"a 29 x failed, b 30 y failed", "b", "a"},
		"until an update has served":  {"a 9 x failed, b 1 x", "a", "b"},
		"or it was restored":          {"a 9 x failed Released", "a", ""},
		"namespaces go together":      {"a1 5 x, a2 5 y, b 3 x, c 2 x, d 1 x", "", "a1 a2 b c d"},
		"what is in use":              {"a 99 x Held, b 99 y Restoring, c 99 z asked, d 9 w open", "", ""},
		"what a user keeps":           {"a 89 x 90d, b 3 x, c 2 x, d 1 x, e 90 y 90d", "e", "b c d"},
		"skipped ones push none out":  {"a 3 x, b 0 x Skipped, c 0 x Skipped, d 0 x Skipped, e 1 x Skipped", "e", "a"},
		"armed by a client that died": {"a 1 x Armed open source, b 99 y Armed open, c 0 z Armed open source", "a", ""},
	} {
		now := time.Now()
		var all []*checkpoint.Checkpoint
		for line := range strings.SplitSeq(c.all, ",") {
			all = append(all, described(line, now))
		}
		expired, spare := retention(all, func(_ *checkpoint.Checkpoint, t time.Time) time.Duration { return now.Sub(t) })
		if names(expired) != c.expired || names(spare) != c.spare {
			t.Errorf("%s: %q expire and %q are spare, want %q and %q", name, names(expired), names(spare), c.expired, c.spare)
		}
	}
}

func names(moments []moment) string {
	var all []string
	for _, m := range moments {
		for _, cp := range m {
			all = append(all, cp.Name)
		}
	}
	return strings.Join(all, " ")
}
