package scheduler

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestAPodNeedsThePoolOfItsVolume(t *testing.T) {
	need := poolNeed{claim: "photos", pool: "big", holders: []string{"holder"}}
	for _, c := range []struct{ node, pools, refusal string }{
		{"h1", "big=ready", ""},
		{"h1", "", "have no pool big"},
		{"h1", "bigger=ready", "have no pool big"},
		{"h1", "big=leaving", "have no pool big"},
		{"holder", "", ""},
		{"holder", "big=leaving", ""},
		{"holder", "big=failed", "cannot use their pool big"},
	} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: c.node, Annotations: map[string]string{volume.PoolsAnnotation: c.pools}}}
		if got := need.refusal(node); !strings.Contains(got, c.refusal) || (got == "") != (c.refusal == "") {
			t.Errorf("%s with %q: %q, want %q", c.node, c.pools, got, c.refusal)
		}
	}
}
