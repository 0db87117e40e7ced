package machines

import "testing"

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
