package lifecycle

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// pair is the view of a peer on two volumes of h1 that are used together, whose copy on h2 is in sync.
func pair(self string) *View {
	v := &View{Self: self, Now: time.Hour, Synced: true, Local: map[string]Local{}, Memory: Memories{}, Peers: map[string]Peer{}}
	for _, name := range []string{"h1", "h2", "h3"} {
		v.Peers[name] = Peer{Alive: true, Ready: true}
	}
	for _, name := range []string{"data", "log"} {
		head := Position{1, name + "-b"}
		v.Records = append(v.Records, Record{Name: name, Made: true, Copies: []string{"h2"}, Wanted: 1, State: State{
			History: []Epoch{{Number: 1, Primary: "h1", From: Position{0, name + "-a"}}}, InSync: []string{"h2"}, Group: []string{"data", "log"},
		}})
		entry := Entry{Head: head, Writable: self == "h1", About: About{Together: "data,log"}}
		v.Local[name] = Local{Entry: entry, Files: self == "h1", Snapshots: []string{head.Snapshot}}
		v.Memory[name] = &Memory{Head: head.Snapshot, Checked: v.Now, Final: true, Acks: map[string]Ack{"h2": {Head: head, At: v.Now, Heard: v.Now}}}
	}
	return v
}

func only(t *testing.T, actions []Action, kind Kind) Action {
	t.Helper()
	if len(actions) != 1 || actions[0].Kind != kind {
		t.Fatalf("want %s, and there is %+v", kind, actions)
	}
	return actions[0]
}

// The write of a handover may come true at any time. So no pod gets the files before another epoch is written.
func TestHandoverThatWasCutOff(t *testing.T) {
	v := pair("h1")
	v.Records[0].Target = "h2"
	for _, name := range only(t, Plan(v), Seal).Volumes {
		l := v.Local[name]
		l.Writable = false
		v.Local[name] = l
	}
	if moved := only(t, Plan(v), Write).Records; len(moved) != 2 || moved[1].Primary() != "h2" || !slices.Equal(moved[1].InSync, []string{"h1"}) {
		t.Errorf("it writes %+v", moved)
	}
	v.Pods = []Pod{{Name: "db", Peer: "h1", Volumes: []string{"data", "log"}}}
	if err := Openable(v, "data"); err == nil {
		t.Error("a pod gets files that were sealed")
	}
	if e := only(t, Plan(v), Write).Records[0].Epoch(); e.Number != 2 || e.Primary != "h1" {
		t.Errorf("to go on it writes %+v", e)
	}
}

// h2 may have kept a later head of epoch 1, and would never take that of h1 in its place.
func TestClaimOfKeptDataBeginsAnEpochBeforeItMoves(t *testing.T) {
	v := pair("h1")
	for i, r := range v.Records {
		l := v.Local[r.Name]
		l.Writable, l.Files = false, false
		v.Local[r.Name], v.Memory[r.Name].Acks = l, nil
		v.Records[i].Unwatched, v.Records[i].Target = true, "h2"
	}
	if e := Plan(v)[0].Records[0].Epoch(); e.Number != 2 || e.Primary != "h1" {
		t.Errorf("it writes %+v", e)
	}
}

// The leader dies after the first record of a group, and the primary comes back.
func TestFailoverThatWasCutOff(t *testing.T) {
	leader := pair("")
	leader.Peers["h1"] = Peer{Dead: true}
	only(t, Lead(leader), Fence)
	leader.Fenced = map[string]bool{"h1": true}
	only(t, Lead(leader), Ask)
	leader.Reports = map[string]Report{"h2": {Heads: map[string]Position{"data": {1, "data-b"}, "log": {1, "log-b"}}}}
	first := only(t, Lead(leader), Write).Records[0]

	back := pair("h1")
	back.Records[0] = first
	if err, elsewhere := Openable(back, "log"), new(Elsewhere); !errors.As(err, &elsewhere) || elsewhere.Primary != "h2" {
		t.Errorf("the second volume opens with %v", err)
	}
	if rest := only(t, Lead(back), Write).Records; len(rest) != 1 || rest[0].Name != "log" || rest[0].Primary() != "h2" {
		t.Errorf("the next leader writes %+v", rest)
	}
}

// The peer of a copy may be the last one that is stopped with a majority.
func TestStoppedCopyIsNotInSync(t *testing.T) {
	v := pair("h2")
	v.Stopping = true
	primary := pair("h1")
	primary.Records = only(t, Plan(v), Write).Records
	if r := primary.Records[1]; len(r.InSync) > 0 || !slices.Equal(r.Stopped, []string{"h2"}) {
		t.Errorf("it writes %+v", r)
	}
	if actions := Plan(primary); len(actions) > 0 {
		t.Errorf("the primary does %+v", actions)
	}
}

// Without its pin a volume fails over, and a pod that has no lease yet would write on beside its successor.
func TestThePinStaysUntilThePodsAreLeased(t *testing.T) {
	v := pair("h1")
	v.Peers["h3"], v.Unleased = Peer{Alive: true, Witness: true}, true
	for i := range v.Records {
		v.Records[i].Pinned = true
	}
	if actions := Plan(v); len(actions) > 0 {
		t.Errorf("without a lease it does %+v", actions)
	}
	v.Unleased = false
	if r := only(t, Plan(v), Write).Records[0]; r.Pinned {
		t.Errorf("with a lease it writes %+v", r)
	}
}

// The claims have said to wait while the daemon was dead, and its pod has written on.
func TestThePinStaysUntilTheLagIsKnown(t *testing.T) {
	v := pair("h1")
	v.Now, v.PodsUnknown = time.Second, true
	for i, r := range v.Records {
		v.Records[i].Pinned, v.Memory[r.Name] = true, &Memory{Began: r.Name + "-b"}
	}
	unpins := func(a Action) bool { return a.Kind == Write && !a.Records[0].Pinned }
	if actions := Plan(v); slices.ContainsFunc(actions, unpins) {
		t.Errorf("with a copy of any age in sync it does %+v", actions)
	}
	v.Now += awaitPods
	if r := Plan(v)[0].Records[0]; r.Pinned || len(r.InSync) > 0 {
		t.Errorf("then it writes %+v", r)
	}
}

// h2 has returned, and got snapshot 2 while 3 was taken.
func TestTheSnapshotThatACopyHasCaughtUpToStays(t *testing.T) {
	for has, stays := range map[string]bool{"1": false, "2": true, "3": false} {
		v := pair("h1")
		l := v.Local["data"]
		l.Head.Snapshot, l.Snapshots = "3", []string{"2", "3"}
		l.Lineage = &Lineage{Heads: []string{"1", "2", "3"}, Acked: map[string]string{"h1": "2", "h2": "1"}}
		v.Local["data"], v.Memory["data"].Acks["h2"] = l, Ack{Head: Position{1, has}}
		if slices.ContainsFunc(Plan(v), func(a Action) bool { return a.Kind == Prune }) == stays {
			t.Errorf("h2 has %s, and h1 does %+v", has, Plan(v))
		}
	}
}

func TestThePartOfAFillThatDidNotCountIsNotKept(t *testing.T) {
	v := pair("h3")
	v.Local = map[string]Local{"data": {Files: true, Entry: Entry{About: About{Together: "data,log"}}}}
	only(t, Plan(v), Retire) // they may be the files of an earlier version
	v.Records[0].Abandoned = []string{"h3"}
	only(t, Plan(v), Discard)
	v.Local["data"] = Local{Files: true, Entry: Entry{Head: Position{1, "data-b"}, About: About{Together: "data,log"}}}
	only(t, Plan(v), Retire) // it has been the primary since
}

// h3 had begun to make the volume when the leader gave that to h1.
func TestASeedThatDidNotCountIsNoCopy(t *testing.T) {
	for name, c := range map[string]struct {
		has  Entry
		goes bool
	}{
		"another one has counted":            {Entry{Seeded: true, Seed: "data-z", Head: Position{Snapshot: "data-z"}}, true},
		"it was cut off":                     {Entry{Seeded: true}, true},
		"it has counted":                     {Entry{Seeded: true, Seed: "data-a", Head: Position{Snapshot: "data-a"}}, false},
		"it is of files that were there":     {Entry{Seed: "data-z", Head: Position{Snapshot: "data-z"}}, false},
		"an earlier version has sent a copy": {Entry{Seeded: true, Seed: "data-a", Head: Position{Snapshot: "data-z"}}, false},
	} {
		v := pair("h3")
		v.Local, v.Now = map[string]Local{"data": {Entry: c.has, Snapshots: []string{"data-a", "data-z"}}}, time.Second
		discards := slices.ContainsFunc(Plan(v), func(a Action) bool { return a.Kind == Discard })
		if err := Receivable(v, "data"); discards != c.goes || (err != nil) != c.goes {
			t.Errorf("%s: it is discarded: %t; a snapshot is received with %v", name, discards, err)
		}
	}
}

// The pod holds no lease, and the leader would have the volume that does not say to wait fail over alone.
func TestAVolumeWaitsWithAnotherOnceThatIsRecorded(t *testing.T) {
	for name, c := range map[string]struct {
		change func(data, log *Record)
		opens  bool
	}{
		"nothing is recorded":     {func(data, log *Record) { data.Group, log.Group = nil, nil }, false},
		"only one of the two is":  {func(_, log *Record) { log.Group = nil }, false},
		"the group is":            {func(_, _ *Record) {}, true},
		"both claims say to wait": {func(data, log *Record) { data.Group, log.Group, log.Wait = nil, nil, true }, true},
	} {
		v := pair("h1")
		v.Pods = []Pod{{Name: "db", Peer: "h1", Volumes: []string{"data", "log"}}}
		v.Records[0].Wait = true
		c.change(&v.Records[0], &v.Records[1])
		if err := Openable(v, "log"); (err == nil) != c.opens {
			t.Errorf("%s: it opens with %v", name, err)
		}
	}
}

func TestRestoreKeepsAnUnchangedVolumeWithItsGroup(t *testing.T) {
	v := pair("h1")
	for i, back := range []string{"data-a", "log-b"} {
		r, l := v.Records[i], v.Local[v.Records[i].Name]
		l.Writable, l.Files = false, false
		v.Local[r.Name], v.Records[i] = l, r.Promoted(Promotion{Copies: r.Copies, Epoch: Epoch{
			Number: 2, Primary: "h1", Source: "snapshot-of-" + r.Name, From: Position{Snapshot: back}, Replaced: l.Head,
		}})
	}
	a := only(t, Plan(v), Salvage)
	if !slices.Equal(a.Volumes, []string{"data", "log"}) || a.Kept == nil || a.Kept.Reason != Replaced {
		t.Errorf("it does %+v", a)
	}
}

// The copy's peer has to keep the same as the primary, or the two get different IDs.
func TestRestoreLeavesOutAVolumeThatWasRestoredBefore(t *testing.T) {
	v := pair("h2")
	for i, back := range []string{"data-a", "log-b"} {
		r := v.Records[i]
		v.Records[i] = r.Promoted(Promotion{Copies: r.Copies, Epoch: Epoch{
			Number: 2, Primary: "h1", Source: "snapshot-of-" + r.Name, From: Position{Snapshot: back}, Replaced: v.Local[r.Name].Head,
		}})
	}
	l := v.Local["log"]
	l.Head.Epoch = 2
	v.Local["log"] = l
	if a := only(t, Plan(v), Salvage); !slices.Equal(a.Volumes, []string{"data"}) || a.Kept == nil || a.Kept.Reason != Replaced {
		t.Errorf("it does %+v", a)
	}
}

// Twice the group goes back to the same snapshots, and then only its data is written to. A third restore keeps that.
func TestRepeatedRestoreKeepsWhatItReplaces(t *testing.T) {
	v := pair("h1")
	for i, last := range []string{"data-d", "log-a"} {
		r, l := v.Records[i], v.Local[v.Records[i].Name]
		for n, step := range [][2]string{{"-a", r.Name + "-b"}, {"-a", r.Name + "-c"}, {"-0", last}} {
			l.Head, l.Writable, l.Files = Position{n + 1, step[1]}, false, false
			r = r.Promoted(Promotion{Copies: r.Copies, Epoch: Epoch{
				Number: n + 2, Primary: "h1", Source: "snapshot" + step[0], From: Position{Snapshot: r.Name + step[0]}, Replaced: l.Head,
			}})
		}
		v.Local[r.Name], v.Records[i] = l, r
	}
	if a := only(t, Plan(v), Salvage); len(a.Volumes) != 2 || a.Kept == nil || a.Kept.Reason != Replaced {
		t.Errorf("it does %+v", a)
	}
}

// Its disk takes no snapshot, and its pods end with the lease. To call the copy outdated would rule the failover out.
func TestUnfitPrimaryLeavesItsCopyInSync(t *testing.T) {
	for _, yielding := range []bool{false, true} {
		v := pair("h1")
		v.Now, v.Broken, v.Peers["h1"] = v.Now+time.Hour, true, Peer{Yielding: yielding}
		v.Pods = []Pod{{Name: "db", Peer: "h1", Volumes: []string{"data", "log"}, Running: true}}
		outdates := slices.ContainsFunc(Plan(v), func(a Action) bool { return a.Kind == Write && len(a.Records[0].InSync) == 0 })
		if outdates == yielding || Leasable(v) == nil {
			t.Errorf("yielding %t: the copy is outdated: %t; the lease: %v", yielding, outdates, Leasable(v))
		}
	}
}

// Only the files are gone. The primary has later snapshots than its copy.
func TestHeadsFromBeforeACrashAreTheLastChoiceOfAGroup(t *testing.T) {
	for checked, want := range map[time.Duration]string{time.Hour: "h1", 0: "h2"} {
		v := pair("h1")
		v.Reports = map[string]Report{"h1": {Heads: map[string]Position{}}, "h2": {Heads: map[string]Position{}}}
		for name, l := range v.Local {
			v.Reports["h2"].Heads[name] = l.Head
			l.Files, l.Head.Snapshot, l.Snapshots = false, name+"-c", []string{name + "-c"}
			v.Local[name], v.Reports["h1"].Heads[name], v.Memory[name].Checked = l, l.Head, checked
		}
		if got := only(t, Plan(v), Write).Records[0].Primary(); got != want {
			t.Errorf("checked at %s, it goes on at %s", checked, got)
		}
	}
}
