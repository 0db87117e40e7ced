package steer

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
)

// Without an update of ours, pause and resume are kubectl's, and the others have nothing to do.
func TestVerbsWithoutAnUpdate(t *testing.T) {
	for _, v := range Verbs() {
		for _, paused := range []bool{false, true} {
			c, err := v.decide(Update{Deployment: &appsv1.Deployment{Spec: appsv1.DeploymentSpec{Paused: paused}}}, nil)
			toggles := v.Name == "pause" && !paused || v.Name == "resume" && paused
			if c.mark != nil || toggles != (err == nil) || toggles && *c.paused == paused {
				t.Errorf("%s while paused is %v: %+v, %v", v.Name, paused, c, err)
			}
		}
	}
}
