package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// journaled is [pair] with a pod, whose volumes are synchronous and served. h2 is a mirror that is in sync.
func journaled(m Mirror) *View {
	v := pair("h1")
	v.Pods, v.Journals = []Pod{{Name: "db", Peer: "h1", Volumes: []string{"data", "log"}, Running: true}}, map[string]Journal{}
	for i, r := range v.Records {
		v.Records[i].Synchrony, v.Records[i].Synchronous, v.Records[i].Mirrors = Synchronous, Synchronous, []string{"h2"}
		v.Pods = append(v.Pods, Pod{Name: Journaling, Peer: "h1", Volumes: []string{r.Name}, Running: true})
		v.Journals[r.Name], v.Memory[r.Name].Final = Journal{Mirrors: map[string]Mirror{"h2": m}}, false
	}
	return v
}

func records(change func(*Record)) func(*View) {
	return func(v *View) {
		for i := range v.Records {
			change(&v.Records[i])
		}
	}
}

func TestWhoIsWaitedFor(t *testing.T) {
	exact, strict := Mirror{Following: true, Exact: true}, func(r *Record) { r.Synchrony, r.Synchronous = Strict, Strict }
	unlisted, listed := records(func(r *Record) { r.InSync, r.Mirrors = nil, nil }), records(func(r *Record) { r.InSync = nil })
	for _, tt := range []struct {
		name   string
		mirror Mirror
		change func(*View)
		// written is the next record as "mirrors, in sync"; "": none. syncs says for whom these wait until then.
		written, syncs string
	}{
		{"all is well", exact, func(*View) {}, "", "h2"},
		{"a peer that does not follow yet", Mirror{}, unlisted, "", "nobody"},
		{"becomes a mirror first", exact, unlisted, "[h2], []", "nobody"},
		{"and in sync when it has all", exact, listed, "[h2], [h2]", "h2"},
		{"not before", Mirror{Following: true}, listed, "", "h2"},
		{"nor while the gate would go on alone", Mirror{Following: true, Exact: true, Optional: true}, listed, "", "h2"},
		{"a stalled one is waited for until that is recorded", Mirror{Stalled: true}, func(*View) {}, "[], []", "h2"},
		{"a daemon that stops lets them go", exact, func(v *View) { v.Stopping = true }, "[], []", "h2"},
		{"and lists them again when its pods have ended", Mirror{}, func(v *View) {
			unlisted(v)
			v.Stopping, v.Pods, v.Journals, v.Memory["data"].Final, v.Memory["log"].Final = true, nil, nil, true, true
		}, "[h2], []", ""},
		{"a strict volume keeps them", exact, func(v *View) { v.Stopping = true; records(strict)(v) }, "[h2], [h2]", "h2"},
		{"which never goes on alone", Mirror{}, func(v *View) { records(strict)(v); unlisted(v) }, "", "ever"},
		{"records that may be old", exact, func(v *View) { v.Synced = false }, "", ""},
		{"the copy of an asynchronous volume is not in sync", Mirror{}, records(func(r *Record) { r.Synchronous, r.Mirrors = "", nil }), "[], []", "nobody"},
		{"no failover is wanted, and it is not pinned yet", exact, records(func(r *Record) { r.Wait = true }), "[h2], [h2]", "h2"},
		{"it is pinned", exact, records(func(r *Record) { r.Wait, r.Pinned = true, true }), "", "nobody"},
		{"turned off", exact, records(func(r *Record) { r.Synchrony = "" }), "[], [h2]", "h2"},
		{"after a failover", exact, records(func(r *Record) {
			*r = r.Promoted(Promotion{Epoch: Epoch{Number: 2, Primary: "h2"}})
		}), "", "ever"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			v, written := journaled(tt.mirror), ""
			tt.change(v)
			for _, a := range Plan(v) {
				if a.Kind == Write {
					written = fmt.Sprint(a.Records[0].Mirrors, ", ", a.Records[0].InSync)
				}
			}
			syncs := ""
			for _, m := range Mirrorings(v) {
				if syncs = strings.Join(m.Required, " "); m.Held {
					syncs = "ever"
				} else if m.Alone() {
					syncs = "nobody"
				}
			}
			if written != tt.written || syncs != tt.syncs {
				t.Errorf("it writes %q and waits for %s; want %q and %s", written, syncs, tt.written, tt.syncs)
			}
		})
	}
}

func kinds(actions []Action) (all []Kind) {
	for _, a := range actions {
		all = append(all, a.Kind)
	}
	return all
}

func TestNobodyBypassesAJournal(t *testing.T) {
	v := journaled(Mirror{})
	v.Journals, v.Pods = nil, []Pod{v.Pods[0], {Name: Starting, Volumes: []string{"data"}}}
	if Openable(v, "data") == nil || slices.Contains(kinds(Plan(v)), Serve) {
		t.Error("it is served while a pod has the files directly")
	}
	v.Pods[0].Running = false
	if a := only(t, Plan(v), Serve); Openable(v, "data") == nil || len(a.Volumes) != 2 {
		t.Errorf("it is opened without its journal, or only %v get one", a.Volumes)
	}
	if v = journaled(Mirror{}); Openable(v, "data") != nil {
		t.Error(Openable(v, "data"))
	}
	v.Pods, v.Records[0].Target = v.Pods[1:], "h2"
	if got := kinds(Plan(v)); !slices.Equal(got, []Kind{Unserve, Unserve}) {
		t.Errorf("before a handover it does %v", got)
	}
}

func TestAFailoverReplaysFirst(t *testing.T) {
	leader := journaled(Mirror{})
	leader.Pods, leader.Peers["h1"], leader.Fenced = nil, Peer{Dead: true}, map[string]bool{"h1": true}
	leader.Reports = map[string]Report{"h2": {Heads: map[string]Position{"data": {1, "data-b"}, "log": {1, "log-b"}}}}
	promoted := only(t, Lead(leader), Write).Records

	v := pair("h2")
	v.Records, v.Records[0].Target = slices.Clone(promoted), "h3"
	l := v.Local["log"]
	l.Changes = true
	v.Local["log"] = l
	if a := only(t, Plan(v), Activate); !slices.Equal(a.Replay, []string{"", "log"}) || Readable(v, "log") == nil {
		t.Errorf("it does %+v, or can be read without its journal", a)
	}

	back := pair("h1")
	back.Records = promoted
	for name, l := range back.Local {
		l.Files, l.Writable, l.Head.Snapshot = false, false, name+"-c"
		back.Local[name] = l
	}
	if kept := only(t, Plan(back), Salvage).Kept; kept.Reason != Unsynced || kept.Life < 0 {
		t.Errorf("the old primary keeps its data as %+v", kept)
	}
	for _, inSync := range [][]string{nil, {"h1"}} { // until then the replay may have failed
		later := pair("h1")
		later.Records = slices.Clone(promoted)
		for i := range later.Records {
			later.Records[i].InSync, later.Records[i].Joint = inSync, nil
		}
		kept := &Kept{Reason: Unsynced, Of: "log", Age: KeepDeleted, Life: KeepDeleted}
		later.Local = map[string]Local{"kept-1": {Entry: Entry{Kept: kept}, Snapshots: []string{"log-c"}}}
		if discards := slices.ContainsFunc(Plan(later), func(a Action) bool { return a.Kind == Discard }); discards != (inSync != nil) {
			t.Errorf("with %q in sync, the old data is deleted after a day: %t", inSync, discards)
		}
	}
	for i, r := range promoted {
		promoted[i] = r.Promoted(Promotion{Epoch: Epoch{Number: 3, Primary: "h3", From: r.Epoch().From}})
		promoted[i].Joint = nil
	}
	if kept := only(t, Plan(back), Salvage).Kept; kept.Reason != Diverged {
		t.Errorf("after the promotion of a copy without the journal, it keeps its data as %+v", kept)
	}
}

// What failovers have left must not take the room that the volume's next copy needs.
func TestUnsyncedDataGivesWay(t *testing.T) {
	for _, c := range []struct {
		inSync     []string
		have, want string
	}{
		{nil, "second third deleted", "second"},
		{nil, "third deleted", "deleted"}, // the last replay may have failed
		{[]string{"h2"}, "third deleted", "third"},
	} {
		v := pair("h3")
		v.Records, v.Local, v.Short.Replicated = slices.Clone(v.Records), map[string]Local{}, true
		for i := range v.Records {
			v.Records[i].InSync = c.inSync
		}
		for name := range strings.FieldsSeq(c.have) {
			kept := &Kept{Reason: Unsynced, Of: "log", Life: KeepDeleted}
			if name == "deleted" {
				kept = &Kept{Reason: Deleted, Of: name, Age: time.Hour, Life: KeepDeleted}
			}
			v.Local[name] = Local{Entry: Entry{Kept: kept, Head: Position{Snapshot: name}}, Snapshots: []string{name}}
		}
		if got := only(t, Plan(v), Discard).Volumes[0]; got != c.want {
			t.Errorf("with %q in sync, %s of %s is deleted, want %s", c.inSync, got, c.have, c.want)
		}
	}
}

func TestWhoReplacesAMirror(t *testing.T) {
	type step struct {
		h2           Peer
		inSync, want string
	}
	dead, back := Peer{Dead: true}, Peer{Alive: true, Ready: true}
	for name, tt := range map[string]struct {
		change func(*Record)
		steps  []step
	}{
		"it may take over until the other can": {nil, []step{{dead, "h2", "h2 h3"}, {dead, "h2 h3", "h3"}}},
		"it is back before the other is ready": {nil, []step{{dead, "", "h2 h3"}, {back, "", "h2 h3"}, {back, "h2", "h2"}}},
		"it is back too late":                  {nil, []step{{dead, "", "h2 h3"}, {back, "h3", "h3"}}},
		"it stays away":                        {nil, []step{{dead, "", "h2 h3"}, {Peer{Dead: true, Absent: true}, "", "h3"}}},
		"it was shut down":                     {func(r *Record) { r.Stopped = []string{"h2"} }, []step{{dead, "", "h2 h3"}}},
		"its daemon restarts":                  {nil, []step{{Peer{Dead: true, Restarting: true}, "", "h2"}}},
		"the other has lacked room": {func(r *Record) { r.Cramped = []string{"h3"} },
			[]step{{dead, "", "h2 h3"}, {back, "", "h2 h3"}, {back, "h2", "h2"}}},
	} {
		t.Run(name, func(t *testing.T) {
			v := journaled(Mirror{})
			if v.Room = map[string]int64{}; tt.change != nil {
				records(tt.change)(v)
			}
			for _, step := range tt.steps {
				v.Peers["h2"] = step.h2
				records(func(r *Record) { r.InSync = strings.Fields(step.inSync) })(v)
				for i, a := range Place(v) {
					v.Records[i] = a.Records[0]
				}
				if r := v.Records[1]; !sameSet(r.Copies, strings.Fields(step.want)) || len(Place(v)) > 0 {
					t.Fatalf("%+v: the copies are on %v, and then it does %+v", step, r.Copies, Place(v))
				}
			}
		})
	}
}

func TestPodsAreNotRestartedBeforeTheirFolderIsClear(t *testing.T) {
	v := pair("h1")
	v.Records[0].Synchrony, v.Exposed = Synchronous, []string{"log"}
	v.Pods = []Pod{{Name: "db", Volumes: []string{"data", "log"}, Running: true}, {Name: Mount, Volumes: []string{"log"}, Running: true}}
	if err := errors.Join(Openable(v, "data"), Mountable(v, "log")); err != nil || len(Journaled(v)) > 0 {
		t.Errorf("beside an open folder: %v, %v", err, Journaled(v))
	}
	if v.Exposed = nil; Mountable(v, "log") == nil || len(Journaled(v)) != 2 {
		t.Error("the folder is clear, and nothing gives way")
	}
}
