package status

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func TestAGuestWithoutItsOwnerIsAProblem(t *testing.T) {
	running := corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}}
	for _, tt := range []struct {
		guest, owner corev1.PodStatus
		problems     int
	}{{running, running, 0}, {guest: running, problems: 1}, {}} {
		guest := &corev1.Pod{Status: tt.guest}
		guest.Annotations = map[string]string{podoptions.Annotation: `{"networkOf": {"is": "vpn"}}`}
		vpn := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"is": "vpn"}}, Status: tt.owner}
		c := comparison{podsOf: map[owner][]*corev1.Pod{{"Deployment", "", "app"}: {guest}}}
		c.Pods, c.Deployments = []*corev1.Pod{guest, vpn}, []*appsv1.Deployment{{ObjectMeta: metav1.ObjectMeta{Name: "app"}}}
		if got := c.unpluggedGuests(); len(got) != tt.problems {
			t.Errorf("%+v: %+v", tt, got)
		}
	}
}
