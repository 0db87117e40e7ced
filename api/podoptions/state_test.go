package podoptions

import (
	"testing"

	v1 "k8s.io/api/core/v1"
)

// The order of a pod that has a peer counts when that has carried it out. One that no peer can take would wait for ever.
func TestAStoppedPodWithoutAPeerIsDone(t *testing.T) {
	for _, c := range []struct {
		node string
		verb Verb
		want bool
	}{{"", VerbStop, true}, {"", VerbStart, false}, {"", "", false}, {"h1", VerbStop, false}} {
		pod := &v1.Pod{Spec: v1.PodSpec{NodeName: c.node, Containers: []v1.Container{{Name: "app"}}}}
		if c.verb != "" {
			pod.Annotations = map[string]string{OrderPrefix + "app": Order{ID: "1", Verb: c.verb}.String()}
		}
		if Done(pod) != c.want {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
