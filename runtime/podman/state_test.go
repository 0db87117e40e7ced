package podman

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/containers/podman/v4/pkg/domain/entities"

	"github.com/rundigitalplatform/rookery/runtime"
)

// A program may be over before Podman has noted that it runs.
func TestContainerEndsAfterItsStart(t *testing.T) {
	got := containerState(entities.ListContainer{State: "exited", StartedAt: 1001, ExitedAt: 1000})
	if got.Started.Unix() != 1000 || got.Finished.Unix() != 1000 {
		t.Errorf("it ran from %s to %s", got.Started, got.Finished)
	}
}

// What ended with the machine's power has not succeeded, whatever Podman says of it.
func TestLostContainerHasFailed(t *testing.T) {
	const never = -62135596800 // the zero time, in seconds of Unix
	for _, c := range []struct {
		name            string
		started, exited int64
		code            int32
		want            int
	}{
		{"ended by itself", 1000, 1010, 0, 0},
		{"failed", 1000, 1010, 3, 3},
		{"lost with the power, by Podman 5", 1000, never, 0, 137},
		{"lost with the power, by Podman 4", 1000, 1010, 137, 137},
		{"never started", never, never, 0, 0},
	} {
		got := containerState(entities.ListContainer{State: "exited", StartedAt: c.started, ExitedAt: c.exited, ExitCode: c.code})
		if got.ExitCode != c.want {
			t.Errorf("%s: exit code %d, want %d", c.name, got.ExitCode, c.want)
		}
	}
}

// Else the agent would try to start it, for ever.
func TestContainerThatWasPreparedAgainHasEnded(t *testing.T) {
	got := containerState(entities.ListContainer{State: "created", StartedAt: 1000, ExitedAt: 1010})
	if got.State != runtime.Exited || got.ExitCode != 137 {
		t.Errorf("it is %+v", got)
	}
}

// Since 5.0 a container that ran at a power loss counts as ended, and cannot be inspected if its layer was lost then.
// That must not hide every pod of the machine.
func TestListWithAContainerThatCannotBeInspected(t *testing.T) {
	r := fakePodman(t, "6.1.1", func(w http.ResponseWriter, req *http.Request) {
		switch _, path, _ := strings.Cut(req.URL.Path, "/libpod/"); path {
		case "pods/json":
			fmt.Fprint(w, `[{"Id": "f00d", "Name": "a"}]`)
		case "pods/f00d/json":
			fmt.Fprint(w, `{"Id": "f00d", "Name": "a", "Containers": [{"Id": "c"}]}`)
		case "containers/json":
			fmt.Fprintf(w, `[{"Id": "c", "Pod": "f00d", "State": "exited", "StartedAt": 1, "Labels": {%q: "web"}}]`, labelContainer)
		case "containers/c/json":
			http.Error(w, `{"cause": "layer not known", "message": "reading information about layer: layer not known", "response": 500}`, http.StatusInternalServerError)
		}
	})
	all, err := r.List(t.Context(), nil)
	if err != nil || len(all) != 1 || len(all[0].Containers) != 1 {
		t.Fatalf("the list is %+v, %v", all, err)
	}
	if c := all[0].Containers[0]; c.State != runtime.Exited || c.ExitCode != lost || !strings.Contains(c.Error, "layer not known") {
		t.Errorf("the container is %+v", c)
	}
	if alone, err := r.Inspect(t.Context(), "f00d"); err != nil || !reflect.DeepEqual(alone, all[0]) {
		t.Errorf("inspected it is %+v, %v", alone, err)
	}
}

// With a list for each pod, the time to empty a peer grows with the square of its pods.
func TestOneSandboxNeedsNoList(t *testing.T) {
	stopped := make(chan string, 2)
	r := fakePodman(t, "5.4.2", func(w http.ResponseWriter, req *http.Request) {
		switch _, path, _ := strings.Cut(req.URL.Path, "/libpod/"); path {
		case "_ping":
		case "pods/f00d/json":
			fmt.Fprint(w, `{"Id": "f00d", "InfraContainerID": "i", "Containers": [{"Id": "i"}, {"Id": "c"}]}`)
		case "containers/i/json":
			fmt.Fprint(w, `{"Id": "i", "IsInfra": true, "State": {"Status": "running"}, "Config": {}}`)
		case "containers/c/json":
			fmt.Fprintf(w, `{"Id": "c", "State": {"Status": "exited", "ExitCode": 3}, "Config": {"Labels": {%q: "web"}}}`, labelContainer)
		case "containers/c/stop", "containers/i/stop":
			stopped <- path
		default:
			t.Errorf("podman is asked for %s", path)
		}
	})
	if s, err := r.Inspect(t.Context(), "f00d"); err != nil || !s.Running || len(s.Containers) != 1 || s.Containers[0].ExitCode != 3 {
		t.Errorf("the sandbox is %+v, %v", s, err)
	}
	if err := r.StopSandbox(t.Context(), "f00d"); err != nil || len(stopped) != 2 || <-stopped != "containers/c/stop" {
		t.Errorf("the infra container is not stopped after the other: %v", err)
	}
}
