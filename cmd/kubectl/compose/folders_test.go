package compose

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestUpPromisesNoCopyThatCannotCome(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "data"}}
	plan := &compose.Plan{Project: "app", Namespace: "app", Objects: []runtime.Object{claim}}
	full := &inventory.Obstacle{What: "has no copy", Do: "free space"}
	for want, v := range map[string]inventory.Volume{
		"app survives the loss of its machine.": {Claim: "app/data", Copies: []inventory.Copy{{At: new(time.Now())}}},
		"survives the loss of its machine.":     {Claim: "other/data", Uncopyable: full},
		"as soon as":                            {Claim: "app/data"},
		"not survive the loss of its machine: app/./data has no copy. What to do: free space.": {
			Claim: "app/data", Alias: "app/./data", Uncopyable: full,
		},
	} {
		v.Kind = volume.KindReplicated
		if got := survival(plan, 3, copiesOf(plan, []inventory.Volume{v})); !strings.Contains(got, want) {
			t.Errorf("want %q, got %q", want, got)
		}
	}
}

func TestUpPromisesNothingOfADeadAddress(t *testing.T) {
	got := survival(&compose.Plan{Project: "app", Unreached: []string{"192.168.1.53 (pihole)"}}, 3, copyState{})
	if !strings.Contains(got, "does not answer at 192.168.1.53 (pihole)") || strings.Contains(got, "survives") {
		t.Error(got)
	}
}
