package notify

import (
	"regexp"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

func TestAnIncidentIsOneStory(t *testing.T) {
	away := plan.Problem{ID: "peer/h1/away", Severity: plan.Warning, What: "no answer", Story: "h1 is down."}
	blog := plan.Problem{ID: "pod/blog", Severity: plan.Critical, What: "blog waits", Cause: away.ID}
	git := plan.Problem{ID: "source/a/b/fetch", What: "b fails: no login: add one"}
	for want, events := range map[string][]plan.Event{
		"WARNING: h1 is down.\n  ↳ CRITICAL: blog waits\n":      {{State: plan.Began, Problem: blog}, {State: plan.Began, Problem: away}},
		"All run.\n  ↳ ENDED: “blog waits” no longer applies\n": {{State: plan.Ended, Problem: blog, CauseStory: "All run."}},
		"ENDED: “blog waits” no longer applies\n":               {{State: plan.Ended, Problem: blog}},
		"ENDED: h1 is back.\n":                                  {{State: plan.Ended, Problem: away, Ending: "h1 is back."}},
		"ENDED: “b fails” no longer applies\n":                  {{State: plan.Ended, Problem: git}},
		"BEGAN AND ENDED: " + git.What + "\n":                   {{State: plan.Passed, Problem: git}},
		"ENDED: “no answer” no longer applies\n":                {{State: plan.Ended, Problem: away}},
	} {
		got := strings.Join(Message{Events: events}.paragraphs(), "")
		if got = regexp.MustCompile(` \(.*\)`).ReplaceAllString(got, ""); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
