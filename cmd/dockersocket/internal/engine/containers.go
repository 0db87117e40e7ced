package engine

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/objects/carried"
)

func listContainers(v *view, r *http.Request) (any, error) {
	f, err := filtersOf(r, "id", "name", "label", "status", "health", "network", "ancestor", "exited")
	if err != nil {
		return nil, err
	}
	limit, err := strconv.Atoi(cmp.Or(r.FormValue("limit"), "0"))
	if err != nil {
		return nil, fail(http.StatusBadRequest, "limit must be a number")
	}
	all, found := isSet(r, "all") || limit > 0 || len(f["status"]) > 0, []container.Summary{}
	for _, c := range slices.Backward(v.all) {
		exited := func(code string) bool {
			return c.State == container.StateExited && code == strconv.Itoa(c.state.ExitCode)
		}
		if (all || c.running() || c.State == container.StateRestarting) && (limit <= 0 || len(found) < limit) &&
			f.begins("id", c.ID) && f.named(c.name, "/"+c.name) && f.labelled(c.Labels) && f.is("status", c.state.Status) &&
			f.is("health", string(c.Health.Status)) && f.match("network", c.isOn) && f.match("ancestor", c.hasImage) &&
			f.match("exited", exited) {
			found = append(found, c.Summary)
		}
	}
	return found, nil
}

func (c *instance) isOn(want string) bool {
	return slices.ContainsFunc(c.networks(), func(name string) bool { return want == name || want == idOf(name) })
}

func inspectContainer(w http.ResponseWriter, _ *http.Request, c *instance) error {
	exposed, bindings := network.PortSet{}, network.PortMap{}
	for _, p := range c.Ports {
		port, _ := network.PortFrom(p.PrivatePort, network.IPProtocol(p.Type)) // it has a protocol
		bound := bindings[port]
		if p.PublicPort != 0 {
			bound = append(bound, network.PortBinding{HostIP: p.IP, HostPort: fmt.Sprint(p.PublicPort)})
		}
		exposed[port], bindings[port] = struct{}{}, bound
	}
	return send(w, container.InspectResponse{
		ID: c.ID, Name: "/" + c.name, Created: stamp(c.pod.CreationTimestamp), Image: c.ImageID, Platform: "linux",
		Args: []string{}, State: c.inspectState(), RestartCount: int(c.status.RestartCount), Mounts: c.Mounts,
		Config: &container.Config{
			Hostname: c.hostname(), Image: c.Image, Labels: c.Labels, Env: []string{},
			Tty: c.spec.TTY, ExposedPorts: exposed,
		},
		HostConfig: &container.HostConfig{
			NetworkMode: container.NetworkMode(c.HostConfig.NetworkMode), PortBindings: bindings,
			LogConfig: container.LogConfig{Type: "json-file"}, Resources: container.Resources{Memory: c.memoryLimit()},
		},
		NetworkSettings: &container.NetworkSettings{Ports: bindings, Networks: c.NetworkSettings.Networks},
	})
}

func stamp(t metav1.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func (c *instance) memoryLimit() int64 { return c.spec.Resources.Limits.Memory().Value() }

func (c *instance) inspectState() *container.State {
	end := cmp.Or(c.status.State.Terminated, c.status.LastTerminationState.Terminated, &v1.ContainerStateTerminated{})
	state := &container.State{
		Status: c.State, Running: c.running(), Restarting: c.State == container.StateRestarting,
		Dead: c.State == container.StateDead, OOMKilled: !c.running() && end.Reason == "OOMKilled",
		ExitCode: c.state.ExitCode, StartedAt: stamp(end.StartedAt), FinishedAt: stamp(end.FinishedAt),
	}
	if run := c.status.State.Running; run != nil {
		state.StartedAt = stamp(run.StartedAt)
	}
	if c.state.Health != "" {
		state.Health = &container.Health{Status: c.Health.Status, Log: []*container.HealthcheckResult{}}
	}
	return state
}

// restart changes the template of the container's workload, as `rookery compose restart` does: deleting its pod would
// start a second one on the same volume. It does not wait.
func (s *server) restart(w http.ResponseWriter, r *http.Request, c *instance) error {
	var path string
	switch owner := cmp.Or(metav1.GetControllerOf(c.pod), &metav1.OwnerReference{}); owner.Kind {
	case "ReplicaSet":
		path = "/deployments/" + url.PathEscape(strings.TrimSuffix(owner.Name, "-"+c.pod.Labels["pod-template-hash"]))
	case "DaemonSet":
		path = "/daemonsets/" + url.PathEscape(owner.Name)
	default:
		return fail(http.StatusForbidden, "the restart of %s is refused: it is stopped, or not of a Deployment or a "+
			"DaemonSet. Use `rookery compose`", c.name)
	}
	patch := fmt.Sprintf(`{"spec": {"template": {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": %q}}}}}`,
		stamp(metav1.Now()))
	path = "/apis/apps/v1/namespaces/" + c.pod.Namespace + path
	err := s.cluster.call(r.Context(), http.MethodPatch, path, json.RawMessage(patch), &struct{}{})
	if codeOf(err) == http.StatusForbidden {
		return fmt.Errorf("the restart of %s is refused. An administrator can allow it: `rookery -n %s create rolebinding "+
			"%[3]s.%[4]s.restart --clusterrole %[5]s --serviceaccount %[3]s:%[4]s` (%[6]w)",
			c.name, c.pod.Namespace, s.cluster.self.Namespace, s.last.Load().account(), carried.SocketRestartRole, err)
	} else if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}
