package lifecycle

import (
	"slices"
	"testing"
	"time"
)

func TestWhenTheNextSnapshotOfAJournaledVolumeIs(t *testing.T) {
	following := Mirror{Following: true, Exact: true, Lag: Every}
	journals := func(change func(*Journal)) func(*View) {
		return func(v *View) {
			for name, j := range v.Journals {
				change(&j)
				v.Journals[name] = j
			}
		}
	}
	for name, c := range map[string]struct {
		change func(*View)
		want   time.Duration
	}{
		"the journal is short":      {func(*View) {}, quietEvery},
		"it is not":                 {journals(func(j *Journal) { j.Short = false }), Every},
		"its session has ended":     {journals(func(j *Journal) { j.Mirrors = nil }), Every},
		"a replica is outdated":     {records(func(r *Record) { r.Copies = []string{"h2", "h3"} }), Every},
		"the class has an interval": {records(func(r *Record) { r.Every = 20 * time.Second }), 20 * time.Second},
		"the claim has a low bound": {records(func(r *Record) { r.MaxLag = MinMaxLag }), Every},
		"the mirror confirms nothing": {journals(func(j *Journal) {
			j.Mirrors = map[string]Mirror{"h2": {Following: true, Exact: true, Lag: time.Hour}}
		}), 30 * time.Second},
		"the mirror lacks the head": {func(v *View) { v.Memory["log"].Head = "log-c" }, 30 * time.Second},
	} {
		v := journaled(following)
		journals(func(j *Journal) { j.Short = true })(v)
		c.change(v)
		began := v.Now
		for ; !slices.Contains(kinds(Plan(v)), Snapshot); v.Memory.Confirmed(v.Journals, v.Now) {
			v.Now += Wake(v)
		}
		if err := Leasable(v); v.Now-began != c.want || err != nil {
			t.Errorf("%s: the snapshot is taken after %s, and the lease has the error %v", name, v.Now-began, err)
		}
	}
}

func TestAJournalDoesNotStandInForSnapshotsThatFail(t *testing.T) {
	v := journaled(Mirror{Following: true, Exact: true})
	for end := v.Now + quietEvery + DefaultMaxLag; v.Now < end; v.Now += Every {
		v.Memory.Confirmed(v.Journals, v.Now)
	}
	if followers := Mirrorings(v)[0].Followers; len(followers) > 0 {
		t.Errorf("%v still get the journal", followers)
	}
}

// A mirror is asked for its heads again just when the next snapshot is being taken.
func TestASlowSnapshotLeavesTheMirrorInSync(t *testing.T) {
	v := journaled(Mirror{Following: true, Exact: true})
	v.Now += quietEvery
	v.Memory.Confirmed(v.Journals, v.Now)
	v.Now += time.Second
	asked := slices.IndexFunc(Plan(v), func(a Action) bool { return a.Kind == Sync })
	v.Memory.Synced(Plan(v)[asked], v.Now)
	if err := Leasable(v); err != nil || slices.Contains(kinds(Plan(v)), Write) {
		t.Errorf("it does %v, and the lease has the error %v", kinds(Plan(v)), err)
	}
}
