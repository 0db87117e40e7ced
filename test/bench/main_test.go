package main

import (
	"strings"
	"testing"
)

// A run that missed a budget fails, and says which.
func TestMissed(t *testing.T) {
	met := []figure{
		{name: "pods", value: 1.2, unit: "x", budget: 1.25},
		{name: "creates", value: 3000, unit: "1/s", budget: 2151, atLeast: true},
		{name: "for the record", value: 7, unit: "MB"},
	}
	if err := missed(met); err != nil {
		t.Errorf("all are met: %v", err)
	}
	err := missed(append(met, figure{name: "memory", value: 130, unit: "MB", budget: 128}, figure{name: "gets", value: 1, unit: "1/s", budget: 4293, atLeast: true}))
	if want := "2 of 5 figures are over budget: memory is 130.00 MB, not <= 128; gets is 1.00 1/s, not >= 4293"; err == nil || err.Error() != want {
		t.Errorf("have %v, want %s", err, want)
	}
}

func TestAPatternThatMatchesNoGroupIsRefused(t *testing.T) {
	err := run(t.Context(), []string{"-run", "^loss$"})
	if err == nil || !strings.Contains(err.Error(), "matches no group") || !strings.Contains(err.Error(), "loss-cut") {
		t.Errorf("have %v, want a refusal that names the groups", err)
	}
}

func TestABudgetOfNoRestartsCanBeMissed(t *testing.T) {
	restart := event{name: "restart", planned: true}
	if err := missed(restart.figures(outcome{restarts: 1}, outcome{restarts: 1})); err != nil {
		t.Errorf("as many as Docker: %v", err)
	}
	for _, ours := range []outcome{{restarts: 1}, {lostWrites: 1}, {requests: experience{refused: 1}}} {
		if missed(restart.figures(ours, outcome{})) == nil {
			t.Errorf("within the budgets: %s", ours)
		}
	}
}
