package mounts

import (
	"testing"
	"time"
)

func TestDecideBind(t *testing.T) {
	const s = time.Second
	bound := func(f bindFacts) bindFacts { f.anchored, f.exposed = true, true; return f }
	for name, c := range map[string]struct {
		facts bindFacts
		want  bindStep
	}{
		"the volume is here":             {bindFacts{files: current, wanted: true, pods: true}, stepBind},
		"it is elsewhere":                {bindFacts{files: outdated, wanted: true}, stepRest},
		"it is about to leave":           {bindFacts{files: needed, wanted: true}, stepRest},
		"a boot without a quorum":        {bindFacts{wanted: true}, stepRest},
		"a restart without a quorum":     {bound(bindFacts{wanted: true}), stepRest},
		"the services are stopped":       {bound(bindFacts{files: current}), stepRest},
		"a restore waits for pods":       {bound(bindFacts{files: needed, pods: true, blocked: time.Hour}), stepRest},
		"it becomes synchronous":         {bound(bindFacts{files: current, pods: true, bypasses: true, blocked: time.Hour}), stepClear},
		"it is not any more":             {bound(bindFacts{files: current, pods: true, detours: true}), stepRest},
		"and its services have stopped":  {bound(bindFacts{files: current, detours: true, blocked: time.Hour}), stepRecall},
		"a move":                         {bound(bindFacts{files: needed}), stepRecall},
		"a move waits for any program":   {bound(bindFacts{files: needed, planned: true, blocked: time.Hour}), stepRecall},
		"a pod elsewhere waits too":      {bound(bindFacts{files: needed, blocked: 29 * s}), stepRecall},
		"but for long only for writers":  {bound(bindFacts{files: needed, blocked: time.Hour}), stepDetach},
		"a move is called off":           {bound(bindFacts{files: current, wanted: true, blocked: 31 * s}), stepBind},
		"a stop with a handover":         {bound(bindFacts{files: needed, departing: true, blocked: time.Hour}), stepDetach},
		"a shutdown with one":            {bound(bindFacts{files: needed, departing: true, powersOff: true}), stepDetach},
		"whose writer stays":             {bound(bindFacts{files: needed, departing: true, powersOff: true, blocked: 3 * s}), stepTerminate},
		"one without ends no program":    {bound(bindFacts{files: current, departing: true, powersOff: true, blocked: time.Hour}), stepRecall},
		"and binds nothing":              {bindFacts{files: current, wanted: true, departing: true}, stepRest},
		"a failover":                     {bound(bindFacts{files: outdated}), stepTerminate},
		"whose writer ignores SIGTERM":   {bound(bindFacts{files: outdated, blocked: 3 * s}), stepKill},
		"a lost pool":                    {bound(bindFacts{files: lost, planned: true}), stepTerminate},
		"whose pods have not ended":      {bound(bindFacts{files: outdated, pods: true}), stepHide},
		"and are left alone":             {bindFacts{files: outdated, anchored: true, pods: true}, stepRest},
		"a writer that cannot be killed": {bound(bindFacts{files: outdated, blocked: 7 * s}), stepHide},
	} {
		if got := decideBind(c.facts); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
