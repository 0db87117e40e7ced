package workloads

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOf(t *testing.T) {
	for _, tt := range []struct {
		kind, name, hash string
		controls         bool
		want             string
	}{
		{"ReplicaSet", "my-web-5d8f", "5d8f", true, "Deployment my-web"},
		{"ReplicaSet", "my-web", "", true, "ReplicaSet my-web"},
		{"ReplicaSet", "my-web-5d8f", "77c4", true, "ReplicaSet my-web-5d8f"},
		{"StatefulSet", "db-5d8f", "5d8f", true, "StatefulSet db-5d8f"},
		{"Job", "dump-2910", "", true, "Job dump-2910"},
		{"ReplicaSet", "my-web-5d8f", "5d8f", false, "Pod alone"},
	} {
		kind, name := Of(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Name:            "alone",
			Labels:          map[string]string{"pod-template-hash": tt.hash},
			OwnerReferences: []metav1.OwnerReference{{Kind: tt.kind, Name: tt.name, Controller: &tt.controls}},
		}})
		if got := kind + " " + name; got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
