package supervise

import (
	"fmt"
	"testing"
	"time"
)

func TestSchedule(t *testing.T) {
	const site, m = "kube-system", time.Minute
	now := time.Unix(1e9, 0)
	due := func(namespace string, ago time.Duration) turn { return turn{namespace: namespace, due: now.Add(-ago)} }
	runs := func(namespace string, ago time.Duration) turn {
		return turn{namespace: namespace, began: now.Add(-ago)}
	}
	with := func(t turn, change func(*turn)) turn { change(&t); return t }
	updating, edited := func(t *turn) { t.updating = true }, func(t *turn) { t.edited = true }
	for name, c := range map[string]struct {
		turns []turn
		want  string // begun, ended
	}{
		"not due":                   {[]turn{due(site, -time.Second)}, "[] []"},
		"the longest due first":     {[]turn{due(site, 0), due(site, 3), due(site, 1), due(site, 2)}, "[1 3 2] []"},
		"a namespace takes turns":   {[]turn{due("a", 2), due("a", 1), due("b", 0)}, "[0 2] []"},
		"one is left for the site":  {[]turn{runs("a", 1), runs("b", 1), due("c", 5), due(site, 0)}, "[3] []"},
		"a short wait ends nothing": {[]turn{runs("a", 9*m), due("a", m-1)}, "[] []"},
		"a short run does not end":  {[]turn{runs("a", m), due("a", 9*m)}, "[] []"},
		"the oldest gives way":      {[]turn{runs(site, 3*m), runs(site, 5*m), runs(site, 4*m), due(site, m), due(site, m)}, "[] [1]"},
		"only one that makes room":  {[]turn{runs(site, 9*m), runs("a", 3*m), due("a", m)}, "[] [1]"},
		"an update never does":      {[]turn{with(runs("a", 50*m), updating), due("a", 9*m)}, "[] []"},
		"the next turn is longer":   {[]turn{with(runs("a", 3*m), func(t *turn) { t.gaveWay = 1 }), due("a", m)}, "[] []"},
		"an edit ends a long run":   {[]turn{with(runs(site, m), edited), with(runs(site, time.Second), edited)}, "[] [0]"},
		"but no update":             {[]turn{with(with(runs(site, m), edited), updating)}, "[] []"},
	} {
		if got := fmt.Sprint(schedule(c.turns, now)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
