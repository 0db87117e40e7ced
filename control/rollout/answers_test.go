package rollout

import "testing"

func TestWorse(t *testing.T) {
	for _, tt := range []struct {
		name     string
		new, old Count
		want     bool
	}{
		{"nobody has asked", Count{}, Count{}, false},
		{"all is well", Count{100, 0}, Count{1900, 0}, false},
		{"a few failures", Count{100, 4}, Count{1900, 0}, false},
		{"a fifth fails", Count{100, 20}, Count{1900, 0}, true},
		{"a fifth of few fails", Count{30, 6}, Count{570, 0}, true},
		{"both fail as often", Count{100, 20}, Count{1900, 390}, false},
		{"a little more often", Count{1000, 30}, Count{1000, 25}, false},
		{"the old one was hardly asked", Count{10, 6}, Count{1, 0}, false},
		{"all fail", Count{50, 50}, Count{50, 0}, true},
	} {
		if got := (Answers{New: tt.new, Old: tt.old}).worse(); (got != "") != tt.want {
			t.Errorf("%s: %q", tt.name, got)
		}
	}
}
