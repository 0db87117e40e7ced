package balance

import (
	"fmt"
	"testing"
)

func TestTurns(t *testing.T) {
	for _, weights := range []map[string]int{{"a": 1}, {"a": 50, "b": 50}, {"a": 5, "b": 95}, {"a": 1, "b": 2}, {"a": 1, "b": 1, "c": 1}, {"a": 1, "b": 1000}, {"a": 333, "b": 333, "c": 334, "d": 1}} {
		got, total := map[string]int{}, 0
		for _, name := range Turns(weights) {
			got[name]++
		}
		for _, w := range weights {
			total += w
		}
		for name, w := range weights {
			if exact := float64(w) * Slots / float64(total); float64(got[name]) < min(1, exact) || got[name] == 0 || float64(got[name]) > exact+1 || float64(got[name]) < exact-1 {
				t.Errorf("%v: %s gets %d of %d", weights, name, got[name], Slots)
			}
		}
	}
	// The small share is spread, not at one end.
	first := 0
	for i, name := range Turns(map[string]int{"few": 10, "many": 90}) {
		if name == "few" && i < 50 {
			first++
		}
	}
	if first != 5 {
		t.Errorf("%d of 10 are in the first half", first)
	}
	// Two clients that take turns have about the same.
	for every := 2; every <= 5; every++ {
		first := 0
		for i, name := range Turns(map[string]int{"few": 20, "many": 80}) {
			if name == "few" && i%every == 0 {
				first++
			}
		}
		if exact := 20 / every; first < exact/2 || first > 2*exact {
			t.Errorf("one of %d clients has %d of 20", every, first)
		}
	}
	many := map[string]int{}
	for i := range Slots {
		many[fmt.Sprint(i)] = i + 1
	}
	if got := Turns(many); len(got) != Slots {
		t.Error(got)
	}
}
