package notify

import (
	"testing"
	"time"
)

func TestDurationTakesDays(t *testing.T) {
	day := duration("1d")
	if err := day.validate("damping", 0); err != nil || day.or(0) != 24*time.Hour {
		t.Errorf("1d is %v, %v", day.or(0), err)
	}
}
