package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var byDefault = records(func(r *Record) { r.Synchrony, r.ByDefault = Synchronous, true })

func TestWhichVolumesGetAJournalByDefault(t *testing.T) {
	runs := func(volumes ...string) func(*View) {
		return func(v *View) { v.Pods = append(v.Pods, Pod{Name: "old", Volumes: volumes, Running: true}) }
	}
	folder := func(v *View) {
		v.Pods, v.Exposed = append(v.Pods, Pod{Name: Mount, Volumes: []string{"log"}, Running: true}), []string{"log"}
	}
	for _, tt := range []struct {
		name      string
		change    func(*View)
		journaled string
		why       Direct
		opens     bool // at once
	}{
		{"no pod has them", func(*View) {}, "data log", "", false},
		{"a pod has them from before", runs("data", "log"), "", InUse, true},
		{"one volume switches before the other", runs("log"), "data", InUse, false},
		{"the pods are not known yet", func(v *View) { v.PodsUnknown = true }, "", InUse, false},
		{"a folder gives way", folder, "data log", "", false},
		{"unless a program has a file open", func(v *View) { folder(v); v.Occupied = v.Exposed }, "data", InUse, false},
		{"a single peer", func(v *View) { v.Peers = map[string]Peer{"h1": {Alive: true}} }, "", SolePeer, true},
		{"a peer and a witness", func(v *View) { v.Peers = map[string]Peer{"h1": {Alive: true}, "w": {Witness: true}} }, "", SolePeer, true},
		{"no FUSE", func(v *View) { v.NoFUSE = true }, "", NoFUSE, true},
		{"a journal has failed to start", func(v *View) { v.Memory["log"].Unservable = v.Now }, "", Unservable, true},
		{"long ago", func(v *View) { v.Memory["log"].Unservable = v.Now - retryServe }, "data log", "", false},
		{"a pod with its own users", func(v *View) { v.Pods[0].Direct = true }, "", OwnUsers, true},
		{"the record has to say so first", func(v *View) {
			v.NoFUSE = true
			records(func(r *Record) { r.Synchronous = Synchronous })(v)
		}, "", NoFUSE, false},
		{"one claim insists", func(v *View) { runs("data", "log")(v); v.NoFUSE, v.Records[0].ByDefault = true, false }, "data log", "", false},
		{"one claim is asynchronous", func(v *View) { v.Records[0].Synchrony, v.Records[0].ByDefault = "", false }, "data log", "", false},
		{"the journal process has died", func(v *View) {
			runs("data", "log")(v)
			records(func(r *Record) { r.Synchronous = Synchronous })(v)
		}, "data log", "", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			v := pair("h1")
			v.Pods = []Pod{{Name: "new", Volumes: []string{"data", "log"}}, {Name: Starting, Volumes: []string{"data"}}}
			byDefault(v)
			tt.change(v)
			got := fmt.Sprint(strings.Join(Journaled(v), " "), ", ", WhyDirect(v, "data"), ", ", Openable(v, "data") == nil)
			if want := fmt.Sprint(tt.journaled, ", ", tt.why, ", ", tt.opens); got != want {
				t.Errorf("journaled, why not, opens: %s; want %s", got, want)
			}
			for _, a := range Plan(v) {
				if a.Kind == Write && tt.why != "" && a.Records[0].Synchronous != "" {
					t.Error("it is recorded as synchronous")
				}
			}
		})
	}
}

func TestAGroupThatIsNotSynchronousYetWaitsForItsPrimary(t *testing.T) {
	v := pair("")
	byDefault(v)
	health := map[string]Health{"data": {Direct: InUse}, "log": {Direct: InUse}}
	if risks := Risks(v, health); len(risks) != 2 || !risks[0].Alone || risks[0].Direct != InUse {
		t.Errorf("beforehand, the risks are %+v", risks)
	}
	v.Peers["h1"], v.Fenced = Peer{Dead: true}, map[string]bool{"h1": true}
	v.Reports = map[string]Report{"h2": {Heads: map[string]Position{"data": {1, "data-b"}, "log": {1, "log-b"}}}}
	if actions, risks := Lead(v), Risks(v, nil); len(actions) > 0 || len(risks) != 2 || !risks[0].Waits {
		t.Errorf("the leader does %+v, and the risks are %+v", actions, risks)
	}
	records(func(r *Record) { r.Promote = "h2" })(v)
	if e := only(t, Lead(v), Write).Records[0].Epoch(); e.Primary != "h2" || e.Lossless {
		t.Errorf("a promotion writes %+v", e)
	}

	lost := pair("h1")
	byDefault(lost)
	lost.Local = nil
	if slices.Contains(kinds(Plan(lost)), Ask) {
		t.Error("a primary without its files fails over by itself")
	}
}

func TestAWaitingPodTakesNoJournalFromOneThatRuns(t *testing.T) {
	v := journaled(Mirror{Following: true, Exact: true})
	byDefault(v)
	v.Pods = append(v.Pods, Pod{Name: "job", Volumes: []string{"data"}, Direct: true})
	if got := kinds(Plan(v)); slices.Contains(got, Write) || slices.Contains(got, Unserve) {
		t.Errorf("it does %v", got)
	}
	v.Pods = v.Pods[1:]
	if got := kinds(Plan(v)); !slices.Contains(got, Unserve) || Openable(v, "data") == nil {
		t.Errorf("when that pod has ended it does %v", got)
	}
}
