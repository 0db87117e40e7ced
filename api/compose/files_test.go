package compose

import "testing"

func TestARecordNamesNoOtherProject(t *testing.T) {
	for name, want := range map[string]string{"my_app": "my_app", "other": "my-app", "my;app": "my-app"} {
		if got := RecordedName("my-app", map[string]string{RecordProjectKey: name}); got != want {
			t.Errorf("%s gives %s", name, got)
		}
	}
}
