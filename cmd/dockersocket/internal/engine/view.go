package engine

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	units "github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/podoptions"
	"github.com/rundigitalplatform/rookery/published"
)

// view is the containers of one moment. It is not changed.
type view struct {
	at             time.Time
	scope, version string // where a watch of its pods begins
	own, self      string // the sidecar's namespace and pod
	all            []*instance
}

// instance is a container. Only what is copied into Docker's types leaves the program: no variable, and no command,
// into which Compose interpolates variables.
type instance struct {
	container.Summary
	name   string
	pod    *v1.Pod // of a stopped service: its template, without a name
	spec   v1.Container
	status v1.ContainerStatus
	state  podoptions.State
}

// find takes a name, first of the own project, or the start of an ID. Programs find themselves by their host name,
// which in Docker is such a start.
func (v *view) find(name string) (*instance, error) {
	name = strings.TrimPrefix(name, "/")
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
			return nil, fail(http.StatusBadRequest, "%s names several containers: use a whole ID", name)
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

// workloadOf is the same for a workload of a project, its pods and its Services.
func workloadOf(o metav1.ObjectMeta) string {
	return o.Namespace + "/" + o.Labels[compose.ServiceLabel]
}

// instances are numbered as by `rookery compose ps`: the oldest first, and those that go last.
func (o *objects) instances(log *slog.Logger) (all []*instance) {
	pods, owners, numbers := o.pods.Items, map[string]metav1.ObjectMeta{}, map[string]int{}
	for _, w := range slices.Concat(o.workloads[0].Items, o.workloads[1].Items, o.workloads[2].Items) {
		key := workloadOf(w.ObjectMeta)
		owners[key] = w.ObjectMeta
		if !slices.ContainsFunc(pods, func(p v1.Pod) bool { return workloadOf(p.ObjectMeta) == key }) {
			pod := v1.Pod{ObjectMeta: w.Spec.Template.ObjectMeta, Spec: w.Spec.Template.Spec}
			pod.Name, pod.Namespace, pod.UID, pod.CreationTimestamp = "", w.Namespace, w.UID, w.CreationTimestamp
			pods = append(pods, pod)
		}
	}
	slices.SortStableFunc(pods, func(a, b v1.Pod) int {
		return cmp.Or(going(&a)-going(&b), a.CreationTimestamp.Compare(b.CreationTimestamp.Time))
	})
	for _, pod := range pods {
		key := workloadOf(pod.ObjectMeta)
		numbers[key]++
		owner, found := owners[key]
		if !found {
			owner = pod.ObjectMeta // that of `run` describes itself
		}
		for _, spec := range pod.Spec.Containers {
			c := newInstance(&pod, spec)
			if pod.Labels[compose.ProjectLabel] != "" {
				c.publish(o.services.Items)
				if err := c.describe(o.project(pod.Namespace), owner.Annotations, numbers[key]); err != nil {
					log.Warn("an annotation is damaged: run `rookery compose up`", "workload", key, "err", err)
				}
			}
			c.Names = []string{"/" + c.name}
			all = append(all, c)
		}
	}
	return all
}

func going(pod *v1.Pod) int {
	if pod.DeletionTimestamp != nil || pod.Status.Phase == v1.PodFailed || lost(pod) {
		return 1
	}
	return 0
}

func lost(pod *v1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c v1.PodCondition) bool {
		return c.Type == podoptions.LostCondition && c.Status == v1.ConditionTrue
	})
}

func (o *objects) project(namespace string) string {
	for _, record := range o.records.Items {
		if record.Namespace == namespace {
			return record.Data[compose.RecordProjectKey]
		}
	}
	return namespace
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
	case pod.Name == "":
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

func (c *instance) networks() []string { return slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) }

func statusText(s podoptions.State) string {
	age := units.HumanDuration(time.Since(s.Since))
	word := strings.ToUpper(s.Status[:1]) + s.Status[1:]
	switch {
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

// publish adds the published ports of the container's pod; of a range, the first.
func (c *instance) publish(services []v1.Service) {
	for _, svc := range services {
		if !published.Is(&svc) || workloadOf(svc.ObjectMeta) != workloadOf(c.pod.ObjectMeta) {
			continue
		}
		addr, _ := netip.ParseAddr(svc.Annotations[published.AddressAnnotation]) // none: all addresses
		for _, p := range svc.Spec.Ports {
			c.Ports = append(c.Ports, container.PortSummary{
				IP: cmp.Or(addr, netip.IPv4Unspecified()), PublicPort: uint16(p.Port), PrivatePort: uint16(p.TargetPort.IntVal),
				Type: strings.ToLower(string(p.Protocol)),
			})
		}
	}
}

// describe gives the container the name, labels and exposed ports that it has under Docker Compose.
func (c *instance) describe(project string, ofWorkload map[string]string, number int) error {
	var (
		described struct {
			Services []struct{ Service, Container, ContainerName string }
		}
		exposed map[string][]uint16
		labels  map[string]map[string]string
	)
	read := func(text string, into any) error { return json.Unmarshal([]byte(cmp.Or(text, "{}")), into) }
	err := errors.Join(read(ofWorkload["compose.rookery.io/services"], &described),
		read(ofWorkload[compose.ExposedAnnotation], &exposed), read(c.pod.Annotations[compose.LabelsAnnotation], &labels))
	service, name := c.spec.Name, ""
	for _, m := range described.Services {
		if m.Container == c.spec.Name {
			service, name = m.Service, m.ContainerName
		}
	}
	if c.name = name; name == "" || number > 1 {
		c.name = fmt.Sprintf("%s-%s-%d", project, service, number)
	}
	for key, value := range c.pod.Annotations {
		if !strings.Contains(key, "rookery.io/") && !strings.Contains(key, "kubernetes.io/") { // these may have variables
			c.Labels[key] = value
		}
	}
	maps.Copy(c.Labels, labels[service])
	const prefix = "com.docker.compose."
	c.Labels[prefix+"project"], c.Labels[prefix+"service"] = project, service
	c.Labels[prefix+"container-number"], c.Labels[prefix+"oneoff"] = strconv.Itoa(number), "False"
	if c.pod.Labels["compose.rookery.io/one-off"] != "" {
		c.Labels[prefix+"oneoff"] = "True"
	}
	for _, port := range exposed[c.spec.Name] {
		if !slices.ContainsFunc(c.Ports, func(p container.PortSummary) bool { return p.PrivatePort == port && p.Type == "tcp" }) {
			c.Ports = append(c.Ports, container.PortSummary{PrivatePort: port, Type: "tcp"})
		}
	}
	return err
}
