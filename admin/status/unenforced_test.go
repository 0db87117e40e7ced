package status

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/runtime"
)

func TestUnenforced(t *testing.T) {
	limited := func(name, peer string, phase corev1.PodPhase, limit corev1.ResourceName) *corev1.Pod {
		c := corev1.Container{Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{limit: resource.MustParse("1")}}}
		return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name},
			Spec: corev1.PodSpec{NodeName: peer, Containers: []corev1.Container{c}}, Status: corev1.PodStatus{Phase: phase}}
	}
	pods := []*corev1.Pod{
		limited("b", "pi", corev1.PodRunning, corev1.ResourceMemory), limited("a", "pi", corev1.PodPending, corev1.ResourceMemory),
		limited("done", "pi", corev1.PodSucceeded, corev1.ResourceCPU), limited("far", "other", corev1.PodRunning, corev1.ResourceCPU),
	}
	for u, want := range map[runtime.Unenforced]string{
		{}:                             "",
		{Memory: true}:                 "peer/pi/memory-limits warning ns/a and 1 more;",
		{CPUQuota: true}:               "peer/pi/cpu-limits remark ;",
		{Memory: true, CPUQuota: true}: "peer/pi/memory-limits warning ns/a and 1 more;peer/pi/cpu-limits remark ;",
	} {
		have := ""
		for _, p := range Unenforced("pi", u, check.Controllers(u), pods) {
			_, names, _ := strings.Cut(p.What, "such a limit: ")
			have += fmt.Sprintf("%s %s %s;", p.ID, p.Severity, names)
		}
		if have != want {
			t.Errorf("%+v: %q, want %q", u, have, want)
		}
	}
}
