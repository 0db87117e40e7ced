package lab

import (
	"runtime"
	"testing"
)

// Only the soak skews a clock, so this is what tells that a new version of Go has other code.
func TestTheClockIsFoundInAProgram(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("clocks are skewed only on amd64")
	}
	if _, _, err := findNow("/proc/self/exe"); err != nil {
		t.Fatal(err)
	}
}
