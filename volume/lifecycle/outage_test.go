package lifecycle

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAGroupWaitsForItsPrimaryAfterAnOutage(t *testing.T) {
	stopped := func(v *View, n int) {
		for i := range n {
			v.Records[i].Stopped = []string{"h1"}
		}
	}
	for name, tt := range map[string]struct {
		change func(*View)
		waits  bool
	}{
		"its copy may lack writes":    {func(*View) {}, true},
		"one copy may lack writes":    {func(v *View) { stopped(v, 1) }, true},
		"its primary stopped cleanly": {func(v *View) { stopped(v, 2) }, false},
		"a person promotes it":        {func(v *View) { v.Records[0].Promote, v.Records[1].Promote = "h2", "h2" }, false},
		"its primary is removed":      {func(v *View) { delete(v.Peers, "h1") }, false},
		"the wait is over":            {func(v *View) { v.Peers["h1"] = Peer{Dead: true} }, false},
	} {
		v := pair("h2")
		v.Peers["h1"] = Peer{Dead: true, Awaited: time.Minute}
		tt.change(v)
		if actions := Lead(v); (len(actions) == 0) != tt.waits {
			t.Errorf("%s: the leader plans %+v", name, actions)
		}
		if risk := Risks(v, nil)[0]; tt.waits && !(risk.Waits && strings.HasPrefix(risk.What, "waits up to 1m0s more")) {
			t.Errorf("%s: status says %+v", name, risk)
		}
	}
}

func TestALateDiskIsAwaitedAfterAnOutage(t *testing.T) {
	v := pair("h1")
	failsOver := func() bool { return slices.ContainsFunc(Plan(v), func(a Action) bool { return a.Kind == Ask }) }
	v.Peers["h1"] = Peer{Alive: true, Ready: true, Awaited: time.Minute}
	if !Resumed(v) {
		t.Error("a primary whose copy has confirmed all is still awaited")
	}
	if clear(v.Memory); Resumed(v) {
		t.Error("the wait ends before the copy has confirmed the last writes")
	}
	if delete(v.Local, "log"); !failsOver() {
		t.Error("files that are lost are waited for")
	}
	if v.Unplugged = map[string]bool{"log": true}; failsOver() || Resumed(v) {
		t.Error("a missing disk is not waited for")
	}
	risks := Risks(v, map[string]Health{"log": {Lost: true, Broken: "its disk is not mounted"}})
	if len(risks) != 1 || risks[0].Left != time.Minute {
		t.Errorf("status says %+v", risks)
	}
	if v.Peers["h1"] = (Peer{Alive: true, Ready: true}); !failsOver() {
		t.Error("a missing disk is waited for without an outage")
	}
}

// Without its primary, a copy that has left the set never gets back into it, and the volume would wait for ever.
func TestACopyStaysInSyncWhenItsPeerStopsDuringTheWait(t *testing.T) {
	for name, tt := range map[string]struct {
		primary Peer
		stays   bool
	}{
		"its primary is missing":     {Peer{Dead: true, Awaited: time.Minute}, true},
		"its primary is back":        {Peer{Alive: true, Awaited: time.Minute}, false},
		"there has been no blackout": {Peer{Alive: true, Ready: true}, false},
	} {
		v := pair("h2")
		v.Peers["h1"], v.Stopping = tt.primary, true
		if actions := Plan(v); (len(actions) == 0) != tt.stays {
			t.Errorf("%s: the peer plans %+v", name, actions)
		}
	}
}
