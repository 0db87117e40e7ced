package container

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func parse[T any](t *testing.T, text string) *T {
	t.Helper()
	var object T
	if err := yaml.UnmarshalStrict([]byte(text), &object); err != nil {
		t.Fatal(err)
	}
	return &object
}

// podWith returns a pod whose container app has a status. The other parts continue the metadata and the pod's status.
func podWith(t *testing.T, metadata, status, ofPod string) *v1.Pod {
	return parse[v1.Pod](t, fmt.Sprintf(`{metadata: {name: p, %s}, spec: {nodeName: h1, containers: [{name: app}]},
		status: {containerStatuses: [{name: app, %s}], %s}}`, metadata, status, ofPod))
}

const (
	runs      = `state: {running: {}}, started: true`
	crashed   = `state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1}}`
	creating  = `state: {waiting: {reason: ContainerCreating}}`
	silenced  = `conditions: [{type: Ready, status: Unknown, reason: NodeStatusUnknown}]`
	stays     = `conditions: [{type: state.rookery.io/app, status: "False", reason: Exited}]`
	unhealthy = `conditions: [{type: state.rookery.io/app, status: "False", reason: Unhealthy}]`
	obeyed    = `conditions: [{type: report.rookery.io/app, status: "True", message: '{"order": "1"}'}]`
)

func ordered(verb podoptions.Verb) string {
	return fmt.Sprintf(`annotations: {%sapp: '%s'}`, podoptions.OrderPrefix, podoptions.Order{ID: "1", Verb: verb})
}

func TestStateAndDependencies(t *testing.T) {
	for name, c := range map[string]struct {
		metadata, status, ofPod     string
		state                       string
		started, healthy, completed Outcome
	}{
		"created":         {"", creating, "", Created, NotYet, NotYet, NotYet},
		"in its hooks":    {"", `state: {running: {}}`, "", Running, NotYet, NotYet, NotYet},
		"running":         {"", runs, "", Running, Met, NotYet, NotYet},
		"ready":           {"", runs + ", ready: true", "", Running, Met, Met, NotYet},
		"unhealthy":       {"", runs, unhealthy, Running, Met, IsUnhealthy, NotYet},
		"unreachable":     {"", runs + ", ready: true", silenced, Running, Met, NotYet, NotYet},
		"about to start":  {ordered("restart"), runs + ", ready: true", "", Running, NotYet, NotYet, NotYet},
		"crashed once":    {"", crashed + ", restartCount: 1", "", Restarting, Met, NotYet, NotYet},
		"crashing":        {"", crashed + ", restartCount: 3", "", Restarting, Met, KeepsCrashing, KeepsCrashing},
		"after a reboot":  {"", creating + ", lastState: {terminated: {exitCode: 1}}", "", Restarting, NotYet, NotYet, NotYet},
		"completed":       {"", `state: {terminated: {exitCode: 0}}`, stays, Exited, Met, HasEnded, Met},
		"failed":          {"", `state: {terminated: {exitCode: 2}}`, stays, Exited, Met, HasEnded, HasEnded},
		"stopped, unrun":  {ordered("stop"), creating, obeyed, Created, Met, HasEnded, HasEnded},
		"its pod deleted": {`deletionTimestamp: "2020-01-01T00:00:00Z"`, runs, "", Removing, Met, NotYet, NotYet},
	} {
		got := Of(podWith(t, c.metadata, c.status, c.ofPod), "app")
		p := got.Progress()
		outcomes := [3]Outcome{p.Meets(podoptions.WhenStarted), p.Meets(podoptions.WhenHealthy), p.Meets(podoptions.WhenCompleted)}
		if want := [3]Outcome{c.started, c.healthy, c.completed}; got.State != c.state || outcomes != want {
			t.Errorf("%s: it is %s with the outcomes %v, want %s with %v", name, got.State, outcomes, c.state, want)
		}
	}
}

func TestReplicasWithoutPods(t *testing.T) {
	const two = `compose.rookery.io/services: '{"replicas": 2, "services": [{"service": "my_app", "container": "app", "containerName": "x"}]}'`
	for _, c := range []struct {
		annotations string
		replicas    int
		want        string
	}{
		{two, 2, "x Created, shop-my_app-2 Created"},
		{two, 0, "x Created final, shop-my_app-2 Created final"},
		{two + ", rookery.io/keep-layers: u=h2", 0, "x Exited (stopped) final h2, shop-my_app-2 Exited (stopped) final"},
		{strings.Replace(two, "2", "0", 1), 0, ""},
		{"", 1, "shop-app-1 Created"},
	} {
		w, err := WorkloadOf("shop", parse[appsv1.Deployment](t, fmt.Sprintf(
			`{metadata: {annotations: {%s}}, spec: {replicas: %d, template: {spec: {containers: [{name: app}]}}}}`, c.annotations, c.replicas)))
		var got []string
		for _, one := range w.Containers() {
			text := one.Name + " " + one.StatusText(time.Now())
			if one.Final {
				text += " final " + one.Kept.Peer
			}
			got = append(got, strings.TrimSpace(text))
		}
		if strings.Join(got, ", ") != c.want || err != nil {
			t.Errorf("%d replicas with %s: %q (%v), want %s", c.replicas, c.annotations, got, err, c.want)
		}
	}
}

func TestAWorkloadFromAnyUserIsBounded(t *testing.T) {
	for _, description := range []string{"[", `{"services": [{}, {}, {}]}`} {
		w, err := WorkloadOf("shop", parse[appsv1.Deployment](t, `{metadata: {name: a, annotations: {compose.rookery.io/services: '`+description+`'}},
			spec: {replicas: 2000000000, template: {spec: {containers: [{name: app}, {name: db}]}}}}`))
		if n := len(w.Containers()); n != maxContainers || err == nil || !strings.Contains(err.Error(), "deployment/a is damaged") {
			t.Errorf("with %s it has %d containers: %v", description, n, err)
		}
	}
}

// The log of a run is opened once, so a run has no ID before it starts.
func TestTheRunOfAStatus(t *testing.T) {
	const old, ended = `lastState: {terminated: {exitCode: 0, containerID: "podman://old"}}`, `state: {terminated: {exitCode: 0, containerID: %q}}`
	for status, want := range map[string]string{
		creating:                           "",
		fmt.Sprintf(ended, "podman://old"): "old",
		creating + ", " + old:              "old",
		runs + ", " + old:                  "new",
		fmt.Sprintf(ended, "podman://new") + ", " + old: "new",
		fmt.Sprintf(ended, ""):                          "new",
	} {
		if got := Of(podWith(t, "", `containerID: "podman://new", `+status, ""), "app").Run; got != want {
			t.Errorf("with %s the run is %q, want %q", status, got, want)
		}
	}
}
