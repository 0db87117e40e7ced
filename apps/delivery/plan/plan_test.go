package plan

import (
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

var noon = time.Date(2026, 12, 26, 12, 0, 0, 0, time.UTC)

// sourceOf reads words: a phase, current, next, pulled, urgent, stale, hold, closed, request, unapplied.
func sourceOf(words string) *delivery.Source {
	source := &delivery.Source{}
	status := &source.Status
	for _, word := range strings.Fields(words) {
		switch word {
		case "current":
			status.Current = &delivery.Revision{Digest: "a"}
		case "next":
			status.Next = &delivery.Next{Of: Of(source)}
		case "pulled":
			status.Next.Pulled = true
		case "urgent":
			status.Next.Urgent = true
		case "stale":
			source.Spec.Keys = []string{"a key that came later"}
		case "hold":
			source.Spec.Hold = "stocktaking"
		case "closed":
			source.Spec.Window = "02:00-05:00"
		case "request":
			source.Annotations = map[string]string{delivery.RequestAnnotation: "by hand"}
		case "unapplied":
			status.Failures = []delivery.Failure{{Step: delivery.StepApply}}
		default:
			status.Update = &delivery.Update{Phase: delivery.Phase(word), Revision: delivery.Revision{Digest: "b"}}
		}
	}
	return source
}

func TestNext(t *testing.T) {
	for _, c := range []struct {
		source, seen string
		want         Action
	}{
		{"", "", Fetch},
		{"", "fetch", Rest},
		{"current", "fetch", Mend},
		{"current", "fetch mend", Rest},
		{"current hold", "fetch", Rest},
		{"current closed", "fetch", Mend},
		{"current request", "fetch mend", Answer},
		{"next hold closed", "fetch", Pull},
		{"current next", "fetch pull", Mend},
		{"next pulled", "fetch", Begin},
		{"next pulled", "", Fetch},
		{"next pulled stale", "fetch", Rest},
		{"next pulled hold", "fetch", Rest},
		{"next pulled closed", "fetch", Rest},
		{"next pulled closed urgent", "fetch", Begin},
		{"next pulled hold urgent", "fetch", Rest},
		{"Applying hold closed", "", Apply},
		{"Applying request", "", Answer},
		{"Restoring request", "", Restore},
		{"Reverting request", "", Revert},
		{"Watching next pulled", "fetch", Watch},
		{"Watching next pulled", "fetch disposable", Begin},
		{"Recovering next pulled", "fetch", Begin},
		{"Failed current", "fetch", Watch},
		{"Failed current", "fetch watch", Rest},
		{"Failed unapplied", "fetch", Apply},
		{"Failed unapplied hold", "fetch", Rest},
	} {
		seen := Seen{Done: map[Action]bool{}, Disposable: strings.Contains(c.seen, "disposable")}
		for _, action := range strings.Fields(c.seen) {
			seen.Done[Action(action)] = true
		}
		if got := Next(sourceOf(c.source), seen, noon); got != c.want {
			t.Errorf("%q after %q: %s, want %s", c.source, c.seen, got, c.want)
		}
	}
}

func TestGiveUp(t *testing.T) {
	neverReady := Outcome{Taken: true, Started: true}
	served, beside := neverReady, neverReady
	served.Served, beside.OldServes = true, true
	for _, c := range []struct {
		policy  delivery.UndoPolicy
		outcome Outcome
		phase   delivery.Phase
		says    string
	}{
		{"", neverReady, delivery.Restoring, ""},
		{"", Outcome{}, delivery.Reverting, ""},
		{"", Outcome{Taken: true}, delivery.Reverting, ""},
		{"", served, delivery.Reverting, "the new version was ready"},
		{"", beside, delivery.Reverting, "kept serving"},
		{delivery.UndoData, beside, delivery.Restoring, ""},
		{delivery.UndoData, served, delivery.Reverting, "--with-data"},
		{delivery.UndoVersion, neverReady, delivery.Reverting, "the policy"},
		{delivery.UndoNever, neverReady, delivery.Failed, ""},
	} {
		source := sourceOf("current Watching")
		source.Spec.Undo = c.policy
		GiveUp(source, "crash loop", []Outcome{c.outcome}, noon)
		says := ""
		if r := source.Status.Rejected; r != nil {
			says = r.Data
		}
		if phase := PhaseOf(source.Status); phase != c.phase || !strings.Contains(says, c.says) || (says == "") != (c.says == "") {
			t.Errorf("%q, %+v: %s and %q, want %s and %q", c.policy, c.outcome, phase, says, c.phase, c.says)
		}
	}
}

func TestWhoseDataGoesBack(t *testing.T) {
	status := sourceOf("current Watching").Status
	status.Update.Changed = []string{"notes", "web"}
	status.Update.Checkpoints = []delivery.Checkpoint{{Namespace: "notes"}, {Namespace: "wiki"}}
	for asked, want := range map[string]string{"": "notes", "wiki": "wiki", "notes wiki": "notes wiki", "notes web": ""} {
		u, err := WouldUndo(status, delivery.Request{WithData: true, DataIn: strings.Fields(asked)})
		var got []string
		for _, c := range u.Restore {
			got = append(got, c.Namespace)
		}
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%q: %v, %v; want %q", asked, got, err, want)
		}
	}
}

func TestKnown(t *testing.T) {
	revision := func(commit, variable string) delivery.Revision {
		return delivery.Revision{Version: delivery.Version{ID: commit}, Digest: commit + variable}
	}
	for _, c := range []struct {
		rejected, fetched delivery.Revision
		known             bool
	}{
		{revision("b", "1"), revision("b", "1"), true},
		{revision("b", "1"), revision("b", "2"), true},
		{revision("b", "1"), revision("c", "1"), false},
		{revision("a", "2"), revision("a", "2"), true},
		{revision("a", "2"), revision("a", "3"), false}, // it was the variable that failed
	} {
		source := &delivery.Source{Status: delivery.Status{Current: new(revision("a", "1")), Rejected: &delivery.Rejected{Revision: c.rejected}}}
		if got := Known(source, c.fetched); got != c.known {
			t.Errorf("%s after %s was rejected: known %v", c.fetched.Digest, c.rejected.Digest, got)
		}
	}
}

func TestJudge(t *testing.T) {
	web, other := delivery.Item{Name: "web"}, delivery.Item{Name: "other"}
	for name, c := range map[string]struct {
		ailing  []Ailment
		watched Watched
		want    Verdict
	}{
		"just healthy":         {nil, Watched{Waiting: time.Hour}, Undecided},
		"healthy for long":     {nil, Watched{Healthy: 29 * time.Second}, Good},
		"was broken before":    {[]Ailment{{Item: other, Failed: true}}, Watched{Healthy: 29 * time.Second}, Good},
		"starting":             {[]Ailment{{Item: web}}, Watched{Healthy: time.Hour}, Undecided},
		"crash loop":           {[]Ailment{{Item: web, Failed: true}}, Watched{}, Bad},
		"too slow":             {[]Ailment{{Item: web}}, Watched{Waiting: 10*time.Minute - time.Second}, Bad},
		"a canary has no time": {[]Ailment{{Item: web, Progressing: true}}, Watched{Waiting: 10*time.Minute - time.Second}, Undecided},
	} {
		source := sourceOf("current Watching")
		source.Status.Update.Excused = []delivery.Item{other}
		if got, why := Judge(source, c.ailing, &c.watched, time.Second); got != c.want {
			t.Errorf("%s: verdict %d (%s), want %d", name, got, why, c.want)
		}
	}
}

func TestYields(t *testing.T) {
	early, stuck, healthy := Watched{Waiting: time.Second}, Watched{Waiting: time.Minute}, Watched{Waiting: time.Minute, Healthy: 1}
	unproven, neighbour := Outcome{Taken: true, Started: true}, Outcome{Taken: true, OldServes: true}
	for name, c := range map[string]struct {
		outcome          Outcome
		watched          Watched
		replaced, undone bool
	}{
		"it has no data":                   {Outcome{}, early, true, false},
		"its pods wait for the snapshot":   {Outcome{Due: true}, early, false, false},
		"and have for long":                {Outcome{Due: true}, stuck, false, true},
		"it has needed no snapshot":        {Outcome{Due: true}, healthy, true, false},
		"it is starting":                   {unproven, early, false, false},
		"it is about to be good":           {unproven, healthy, false, false},
		"it may have ruined its data":      {unproven, stuck, false, true},
		"only a neighbour has got volumes": {neighbour, stuck, true, false},
	} {
		replaced, undone := Yields(sourceOf("current Watching next pulled"), []Outcome{c.outcome}, c.watched, noon)
		if replaced != c.replaced || undone != c.undone {
			t.Errorf("%s: replaced %v, undone %v", name, replaced, undone)
		}
	}
}
