package orders

import (
	"strings"
	"syscall"
	"testing"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// podAfter is a service's running pod whose peer has carried out a verb; "": none.
func podAfter(verb podoptions.Verb) *v1.Pod {
	pod := &v1.Pod{
		ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{podoptions.Annotation: "{}"}},
		Spec:       v1.PodSpec{RestartPolicy: v1.RestartPolicyAlways, Containers: []v1.Container{{Name: "app"}}},
	}
	state := v1.ContainerState{Running: &v1.ContainerStateRunning{}}
	if verb.Stops() {
		state = v1.ContainerState{Terminated: &v1.ContainerStateTerminated{}}
	}
	pod.Status = v1.PodStatus{Phase: v1.PodRunning, ContainerStatuses: []v1.ContainerStatus{{Name: "app", State: state}}}
	if verb != "" {
		pod.Annotations[podoptions.OrderPrefix+"app"] = podoptions.Order{ID: "1", Verb: verb}.String()
		report := podoptions.Report{Order: "1", Paused: verb == podoptions.VerbPause}
		pod.Status.Conditions = []v1.PodCondition{{Type: podoptions.ReportCondition("app"), Message: report.String()}}
	}
	return pod
}

func TestDecide(t *testing.T) {
	plain, deleted, finished := podAfter(""), podAfter(""), podAfter("stop")
	plain.Annotations, deleted.DeletionTimestamp = nil, new(metav1.Now())
	finished.Status.Phase, finished.Spec.RestartPolicy = v1.PodSucceeded, v1.RestartPolicyNever
	verbs := []podoptions.Verb{"start", "restart", "stop", "kill", "pause", "unpause"}
	for name, row := range map[string]struct {
		pod  *v1.Pod
		want string // for each verb: does it, is so already, or refused
	}{
		"running":         {podAfter(""), "so does does does does refused"},
		"stopped":         {podAfter("stop"), "does does so refused refused refused"},
		"paused":          {podAfter("pause"), "refused does does does refused does"},
		"without options": {plain, "so does refused refused refused refused"},
		"being removed":   {deleted, "refused refused does does refused refused"},
		"finished":        {finished, "refused refused so refused refused refused"},
	} {
		var got []string
		for _, verb := range verbs {
			changes, err := decide(row.pod, "app", verb)
			switch {
			case apierrors.IsConflict(err):
				got = append(got, "refused")
			case err != nil:
				t.Errorf("%s: %s: %v", name, verb, err)
			case changes:
				got = append(got, "does")
			default:
				got = append(got, "so")
			}
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("%s: %v give %v, want %s", name, verbs, got, row.want)
		}
	}
}

func TestParseSignal(t *testing.T) {
	for text, want := range map[string]syscall.Signal{
		"": 9, "hup": 1, "SIGUSR1": 10, "15": 15, "RTMIN+3": 37, "SIGRTMIN": 34, "0": 0, "65": 0, "-1": 0, "NOPE": 0, "RTMIN+x": 0,
	} {
		if got, err := parseSignal(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q is %d (%v), want %d", text, got, err, want)
		}
	}
}
