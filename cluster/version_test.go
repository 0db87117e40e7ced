package cluster

import (
	"errors"
	"testing"
)

func TestCheckVersion(t *testing.T) {
	for version, old := range map[string]bool{
		"0.1.0": true, "0.4.0": true, "0.4.0+4120.4b3b5de9.dirty": true,
		"0.5.0": false, "0.5.0+4300.c6ee7a96": false, "0.10.0": false, "1.0.0": false, "c6ee7a96": false, "dev": false, "": false,
	} {
		if err := CheckVersion("h1", version); errors.Is(err, ErrOlder) != old {
			t.Errorf("%q: %v; too old: %t", version, err, old)
		}
	}
}

func TestNewer(t *testing.T) {
	order := []string{"0.2.0", "0.2.0+99.1a2b3c4", "0.2.0+412.0a2b3c4.dirty", "0.3.0", "0.10.0", "1.0.0"}
	for i, a := range order {
		for j, b := range order {
			if Newer(a, b) != (i > j) {
				t.Errorf("Newer(%s, %s) is %v", a, b, i <= j)
			}
		}
		if Newer(a, "unknown") || Newer("unknown", a) {
			t.Errorf("%s is comparable with a version without numbers", a)
		}
	}
}
