package container

import (
	"fmt"
	"strconv"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

func TestTheStateOfAService(t *testing.T) {
	const template = `template: {spec: {containers: [{name: app}]}}`
	deployment := func(replicas int, metadata, status string) metav1.Object {
		return parse[appsv1.Deployment](t, fmt.Sprintf(`{metadata: {%s}, spec: {replicas: %d, %s}, status: {%s}}`, metadata, replicas, template, status))
	}
	job := func(spec, status string) metav1.Object {
		return parse[batchv1.Job](t, fmt.Sprintf(`{spec: {%s, %s}, status: {%s}}`, template, spec, status))
	}
	ended := func(code int) string { return fmt.Sprintf(`state: {terminated: {exitCode: %d}}`, code) }
	order := func(verb podoptions.Verb) string {
		return fmt.Sprintf(`annotations: {%sapp: '%s'}`, podoptions.OrderPrefix, podoptions.Order{ID: "1", Verb: verb})
	}
	const (
		frozen  = `conditions: [{type: report.rookery.io/app, status: "True", message: '{"order": "1", "paused": true}'}]`
		blocked = `conditions: [{type: report.rookery.io/app, status: "True", message: '{"obstacle": {"message": "no image", "blocked": true}}'}]`
		gaveUp  = `conditions: [{type: Failed, status: "True", message: too often}]`
	)
	one, two := deployment(1, "", ""), deployment(2, "", "")
	up := func() *v1.Pod { return podWith(t, "", runs, "") }
	stopped := func() *v1.Pod { return podWith(t, order("stop"), ended(143), obeyed) }
	for _, c := range []struct {
		workload metav1.Object
		pods     []*v1.Pod
		want     string
	}{
		{one, []*v1.Pod{up()}, "running  [stop restart]"},
		{two, []*v1.Pod{up()}, "starting  [stop restart]"},
		{one, nil, "starting  [stop]"},
		{one, []*v1.Pod{stopped()}, "stopped  [start]"},
		{deployment(0, "", ""), nil, "stopped  [start]"},
		{deployment(1, "labels: {app.halted.rookery.io/1: stop}", ""), nil, "stopped  [start]"},
		{two, []*v1.Pod{up(), stopped()}, "partly-stopped  [start stop restart]"},
		{one, []*v1.Pod{podWith(t, order("stop"), runs, "")}, "stopping  [start stop restart]"},
		{one, []*v1.Pod{podWith(t, order("pause"), runs, frozen)}, "paused  [stop restart]"},
		{two, []*v1.Pod{podWith(t, "", runs, unhealthy), podWith(t, "", crashed, "")}, "restarting p-app-2 exited with code 1 [stop restart]"},
		{one, []*v1.Pod{podWith(t, "", runs, unhealthy)}, "unhealthy  [stop restart]"},
		{one, []*v1.Pod{podWith(t, "", ended(3), stays)}, "failed p-app-1 exited with code 3 [start]"},
		{one, []*v1.Pod{podWith(t, "", ended(0), stays)}, "completed  [start]"},
		{one, []*v1.Pod{podWith(t, "", creating, blocked)}, "blocked no image [start stop]"},
		{deployment(1, "", `conditions: [{type: ReplicaFailure, status: "True", message: quota}]`), nil, "blocked quota [stop]"},
		{deployment(1, "", `conditions: [{type: Progressing, status: "False", message: undone}]`), []*v1.Pod{up()}, "update-failed undone [stop restart]"},
		{parse[appsv1.DaemonSet](t, `{spec: {`+template+`}}`), nil, "blocked no peer meets its constraints []"},
		{job("backoffLimit: 2", ""), []*v1.Pod{podWith(t, "", ended(1), "phase: Failed")}, "restarting p-app-1 exited with code 1 [start]"},
		{job("backoffLimit: 0", gaveUp), []*v1.Pod{podWith(t, "", ended(1), "phase: Failed")}, "failed p-app-1 exited with code 1 [start]"},
		{job("backoffLimit: 0", gaveUp), nil, "failed too often [start]"},
		{job("backoffLimit: 0", gaveUp), []*v1.Pod{podWith(t, order("stop"), ended(143), "phase: Failed")}, "stopped  [start]"},
	} {
		w, err := WorkloadOf("p", c.workload)
		if err != nil {
			t.Fatal(err)
		}
		for i, pod := range c.pods {
			metav1.SetMetaDataAnnotation(&pod.ObjectMeta, replica.NumberAnnotation, strconv.Itoa(i+1))
		}
		w.AdoptLabelled(c.pods, nil)
		s := w.ByService()[0]
		state, reason := s.State()
		if got := fmt.Sprintf("%s %s %v", state, reason, s.Verbs()); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
