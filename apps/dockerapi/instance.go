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

	"github.com/moby/moby/api/types/network"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// instance is a container with what only Docker's API says of it.
type instance struct {
	container.Container
	view *view
	in   *namespace

	labels      map[string]string
	endpoints   map[string]*network.EndpointSettings // by network; there is at least one
	networkMode string
}

// namespace has what the containers of a namespace share.
type namespace struct {
	name   string
	record map[string]string // of its project; nil: it has none
	claims map[string]*v1.PersistentVolumeClaim
	// claimsRefused is why the caller may not list the claims; nil: it may.
	claimsRefused error
}

func (n *namespace) project() string { return compose.RecordedName(n.name, n.record) }

func (n *namespace) directory() string { return n.record["directory"] }

func newInstance(of container.Container, v *view, in *namespace) *instance {
	c := &instance{Container: of, view: v, in: in, labels: map[string]string{"io.kubernetes.pod.namespace": of.Namespace}}
	if c.Pod != nil {
		c.labels["io.kubernetes.pod.name"], c.labels["io.rookery.peer"] = c.Pod.Name, c.Peer
	}
	c.endpoints = endpointsOf(of)
	c.networkMode = slices.Min(c.networks())
	return c
}

func idOf(parts ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(parts, "/"))))
}

// endpointsOf returns at least one network. A pod has the same addresses on all.
func endpointsOf(c container.Container) map[string]*network.EndpointSettings {
	if c.Template.Spec.HostNetwork {
		return map[string]*network.EndpointSettings{"host": {NetworkID: idOf("host")}}
	}
	all := map[string]*network.EndpointSettings{}
	for label := range c.Template.Labels {
		if name, ok := strings.CutPrefix(label, podoptions.NetworkLabel); ok {
			all[name] = &network.EndpointSettings{NetworkID: idOf(name)}
		}
	}
	if len(all) == 0 {
		all["bridge"] = &network.EndpointSettings{NetworkID: idOf("bridge")}
	}
	if !c.Up() { // as in Docker, where a proxy skips a container without an address
		return all
	}
	for name, e := range all {
		e.EndpointID = idOf(name, string(c.Pod.UID))
		for _, ip := range c.Pod.Status.PodIPs {
			if addr, _ := netip.ParseAddr(ip.IP); addr.Is4() { // the API has validated it
				e.IPAddress, e.IPPrefixLen = addr, addr.BitLen()
			} else {
				e.GlobalIPv6Address, e.GlobalIPv6PrefixLen = addr, addr.BitLen()
			}
		}
	}
	return all
}

// join gives the container of a guest the networks of its owner, by which a proxy finds it.
func (c *instance) join(all []*instance) {
	if c.Pod == nil || !podoptions.IsGuest(c.Pod) {
		return
	}
	for _, owner := range all {
		if owner.Pod != nil && podoptions.Joins(c.Pod, owner.Pod) && owner.isFirst() {
			if c.networkMode = "container:" + owner.ID; c.Up() {
				c.endpoints = owner.endpoints
			}
		}
	}
}

// isFirst reports whether the container is the first of its pod.
func (c *instance) isFirst() bool { return c.Spec.Name == c.Template.Spec.Containers[0].Name }

func (c *instance) networks() []string { return slices.Sorted(maps.Keys(c.endpoints)) }

// options returns those of the container's pod. Admission has validated them.
func (c *instance) options() podoptions.Options {
	options, _ := podoptions.Of(c.Template.Annotations)
	return options
}

// hostname returns "" if the container has that of its machine, or that of a pod which does not exist yet.
func (c *instance) hostname() string {
	spec, options := &c.Template.Spec, c.options()
	if spec.HostNetwork || options.HostUTS {
		return ""
	}
	return cmp.Or(options.Hostname, ptr.Deref(spec.HostnameOverride, ""), spec.Hostname, c.PodName())
}

// imageID returns "" if no peer has reported it, and the spec does not have it.
func (c *instance) imageID() string {
	if _, digest, found := strings.Cut(cmp.Or(c.Status.ImageID, c.Spec.Image), "sha256:"); found {
		return "sha256:" + digest
	}
	return ""
}

// mounts returns nil for a caller that may not list claims, since the names and types of most mounts are in these.
func (c *instance) mounts() []mountPoint {
	if c.in.claimsRefused != nil {
		return nil
	}
	all := []mountPoint{}
	for _, m := range c.Mounts(c.in.claims, c.in.directory()) {
		point := mountPoint{Type: m.Type, Name: m.Name, Source: m.Source, Destination: m.Destination, Mode: "rw", RW: !m.ReadOnly}
		if m.ReadOnly {
			point.Mode = "ro"
		}
		if m.Type == container.Volume {
			point.Driver = localDriver
		}
		all = append(all, point)
	}
	return all
}

// lastEnd is empty if the container has never ended in its pod.
func (c *instance) lastEnd() *v1.ContainerStateTerminated {
	return cmp.Or(c.Status.State.Terminated, c.Status.LastTerminationState.Terminated, &v1.ContainerStateTerminated{})
}

// lastStart is zero if the container has never started in its pod.
func (c *instance) lastStart() metav1.Time {
	if run := c.Status.State.Running; run != nil {
		return run.StartedAt
	}
	return c.lastEnd().StartedAt
}

// checkUp returns why the container has no processes that could be reached, or nil.
func (c *instance) checkUp() error {
	switch {
	case c.Unreachable:
		return fail(http.StatusServiceUnavailable, "container %s is on %s, which is unreachable: see `rookery status`", c.Name, c.Peer)
	case !c.Up():
		return fail(http.StatusConflict, "container %s is not running: start it first", c.Name)
	}
	return nil
}
