package dockerapi

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	units "github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// view is the containers of one moment. They are not changed.
type view struct {
	at        time.Time
	versions  map[string]string // by scope: where a watch of its pods begins
	own, self string            // the sidecar's namespace and pod; empty for a user
	all       []*instance
	rights    sync.Map // see [server.mayAlso]
}

// instance is a container. Only what is copied into Docker's types leaves the program.
type instance struct {
	container.Summary
	view   *view
	name   string
	pod    *v1.Pod // of a stopped service: its template, without a name
	spec   v1.Container
	status v1.ContainerStatus
	state  podoptions.State
}

// find takes a name, first of the own project, or the start of an ID. Programs find themselves by their host name,
// which in Docker is such a start.
func (v *view) find(name string) (*instance, error) {
	if name = strings.TrimPrefix(name, "/"); name == "" {
		return nil, fail(http.StatusBadRequest, "name a container")
	}
	for _, matches := range []func(*instance) bool{
		func(c *instance) bool { return c.ID == name },
		func(c *instance) bool { return c.name == name && c.pod.Namespace == v.own },
		func(c *instance) bool {
			return c.pod.Namespace == v.own && c.pod.Name == v.self && c.hostname() == name &&
				c.spec.Name == c.pod.Spec.Containers[0].Name
		},
		func(c *instance) bool { return c.name == name },
		func(c *instance) bool { return strings.HasPrefix(c.ID, name) },
	} {
		if i := slices.IndexFunc(v.all, matches); i >= 0 && slices.ContainsFunc(v.all[i+1:], matches) {
			return nil, fail(http.StatusBadRequest, "%s names several containers: use an ID of `docker ps`", name)
		} else if i >= 0 {
			return v.all[i], nil
		}
	}
	return nil, fail(http.StatusNotFound, "No such container: %s", name)
}

// account is the sidecar's ServiceAccount.
func (v *view) account() string {
	for _, c := range v.all {
		if c.pod.Namespace == v.own && c.pod.Name == v.self {
			return c.pod.Spec.ServiceAccountName
		}
	}
	return compose.SocketAccountPrefix + "SERVICE"
}

func idOf(parts ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(parts, "/"))))
}

func lost(pod *v1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c v1.PodCondition) bool {
		return c.Type == podoptions.LostCondition && c.Status == v1.ConditionTrue
	})
}

func newInstance(pod *v1.Pod, spec v1.Container) *instance {
	c := &instance{
		name: pod.Namespace + "_" + pod.Name + "_" + spec.Name, pod: pod, spec: spec, state: podoptions.StateOf(pod, spec.Name),
	}
	for _, status := range pod.Status.ContainerStatuses {
		if status.Name == spec.Name {
			c.status = status
		}
	}
	switch {
	case pod.Name == "" && pod.Status.Phase != v1.PodPending:
		c.state.Status = "exited"
	case lost(pod):
		c.state.Status, c.state.Health = "dead", ""
	case pod.DeletionTimestamp != nil: // proxies send it no more requests
		c.state.Status, c.state.Health = "removing", ""
	}
	c.Summary = container.Summary{
		ID: idOf(string(pod.UID), spec.Name), Created: pod.CreationTimestamp.Unix(),
		State: container.ContainerState(c.state.Status), Status: statusText(c.state),
		Health: &container.HealthSummary{Status: container.HealthStatus(cmp.Or(c.state.Health, "none"))},
		Labels: map[string]string{
			"io.kubernetes.pod.namespace": pod.Namespace, "io.kubernetes.pod.name": pod.Name, "io.rookery.peer": pod.Spec.NodeName,
		},
		Ports: []container.PortSummary{}, Mounts: []container.MountPoint{},
		NetworkSettings: &container.NetworkSettingsSummary{Networks: endpoints(pod)},
	}
	c.Image, _, _ = strings.Cut(spec.Image, "@")
	_, digest, _ := strings.Cut(cmp.Or(c.status.ImageID, spec.Image), "sha256:")
	c.ImageID = "sha256:" + cmp.Or(digest, idOf(c.Image))
	c.HostConfig.NetworkMode = slices.Min(c.networks())
	return c
}

func (c *instance) hostname() string { return cmp.Or(c.pod.Spec.Hostname, c.pod.Name) }

func (c *instance) running() bool { return c.State == container.StateRunning }

// alive is Docker's State.Running.
func (c *instance) alive() bool { return c.running() || c.State == container.StatePaused }

func (c *instance) networks() []string { return slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) }

func statusText(s podoptions.State) string {
	age := units.HumanDuration(time.Since(s.Since))
	word := strings.ToUpper(s.Status[:1]) + s.Status[1:]
	switch {
	case s.Status == "paused":
		return "Up " + age + " (Paused)"
	case s.Health != "":
		return fmt.Sprintf("Up %s (%s)", age, strings.Replace(s.Health, "starting", "health: starting", 1))
	case s.Status == "running":
		return "Up " + age
	case (s.Status == "exited" || s.Status == "restarting") && !s.Since.IsZero():
		return fmt.Sprintf("%s (%d) %s ago", word, s.ExitCode, age)
	}
	return word
}

// endpoints has at least one network. A pod has the same addresses on all.
func endpoints(pod *v1.Pod) map[string]*network.EndpointSettings {
	if pod.Spec.HostNetwork {
		return map[string]*network.EndpointSettings{"host": {NetworkID: idOf("host")}}
	}
	all := map[string]*network.EndpointSettings{}
	for label := range pod.Labels {
		if name, ok := strings.CutPrefix(label, podoptions.NetworkLabel); ok {
			all[name] = &network.EndpointSettings{}
		}
	}
	if len(all) == 0 {
		all["bridge"] = &network.EndpointSettings{}
	}
	for name, e := range all {
		e.NetworkID, e.EndpointID = idOf(name), idOf(name, string(pod.UID))
		for _, ip := range pod.Status.PodIPs {
			if addr, _ := netip.ParseAddr(ip.IP); addr.Is4() { // the API has validated it
				e.IPAddress, e.IPPrefixLen = addr, addr.BitLen()
			} else {
				e.GlobalIPv6Address, e.GlobalIPv6PrefixLen = addr, addr.BitLen()
			}
		}
	}
	return all
}
