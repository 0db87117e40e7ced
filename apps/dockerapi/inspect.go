package dockerapi

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	docker "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func (s *server) inspectContainer(w http.ResponseWriter, r *http.Request, c *instance) error {
	found := c.inspect()
	if err := s.addPrivate(r.Context(), c, &found); err != nil {
		return err
	}
	return send(w, found)
}

// inspect returns what every caller may see of the container.
func (c *instance) inspect() inspection {
	found := inspection{
		ID: c.ID, Name: "/" + c.Name, Created: c.Created.UTC(), Platform: "linux",
		State: c.state(), Mounts: c.mounts(), Config: c.config(),
	}
	if id := c.imageID(); id != "" {
		found.Image = &id
	}
	if c.Pod != nil {
		found.RestartCount = podoptions.Crashes(c.Pod, c.Status)
	}
	found.HostConfig = c.hostConfig(found.Mounts)
	found.NetworkSettings.Networks, found.NetworkSettings.Ports = c.endpoints, network.PortMap{}
	for _, p := range c.ports() {
		port, _ := network.PortFrom(p.PrivatePort, network.IPProtocol(p.Type)) // it has a protocol
		found.Config.ExposedPorts[port] = struct{}{}
		if bindings := found.HostConfig.PortBindings; p.PublicPort != 0 {
			bindings[port] = append(bindings[port], network.PortBinding{HostIP: p.IP, HostPort: strconv.Itoa(int(p.PublicPort))})
		}
		if c.Up() {
			found.NetworkSettings.Ports[port] = found.HostConfig.PortBindings[port]
		}
	}
	return found
}

func (c *instance) state() state {
	s := state{
		Status: c.State, Paused: c.State == container.Paused, Restarting: c.State == container.Restarting,
		OOMKilled: !c.Up() && c.ranOutOfMemory(), ExitCode: c.ExitCode, Health: healthState{c.Health},
		StartedAt: c.lastStart().UTC(), FinishedAt: c.lastEnd().FinishedAt.UTC(),
	}
	s.Running = c.Up() || s.Restarting
	if c.Pod != nil {
		s.Error = health.StartError(c.Pod, c.Spec.Name)
	} else {
		s.FinishedAt = c.Since.UTC()
	}
	return s
}

func (c *instance) ranOutOfMemory() bool { return c.lastEnd().Reason == "OOMKilled" }

func (c *instance) config() config {
	options := c.options()
	own := options.Container(c.Spec.Name)
	return config{
		Hostname: c.hostname(), Domainname: options.Domain, User: cmp.Or(own.User, c.numericUser()),
		ExposedPorts: network.PortSet{}, Tty: c.Spec.TTY, OpenStdin: c.Spec.Stdin, Image: c.Image(), WorkingDir: c.Spec.WorkingDir,
		Labels: c.labels, StopSignal: own.StopSignal, StopTimeout: c.Template.Spec.TerminationGracePeriodSeconds,
	}
}

// numericUser returns UID or UID:GID as the spec has them; "": the image decides.
func (c *instance) numericUser() string {
	own := cmp.Or(c.Spec.SecurityContext, &v1.SecurityContext{})
	ofPod := cmp.Or(c.Template.Spec.SecurityContext, &v1.PodSecurityContext{})
	switch uid, gid := cmp.Or(own.RunAsUser, ofPod.RunAsUser), cmp.Or(own.RunAsGroup, ofPod.RunAsGroup); {
	case uid == nil:
		return ""
	case gid == nil:
		return strconv.FormatInt(*uid, 10)
	default:
		return strconv.FormatInt(*uid, 10) + ":" + strconv.FormatInt(*gid, 10)
	}
}

// ports returns the exposed ports, and each port of the published ranges.
func (c *instance) ports() []docker.PortSummary {
	all := []docker.PortSummary{}
	for _, p := range c.Ports {
		for public, private := range p.Pairs() {
			all = append(all, docker.PortSummary{
				IP: p.Address(), PublicPort: uint16(public), PrivatePort: uint16(private), Type: strings.ToLower(string(p.Protocol)),
			})
		}
	}
	for _, port := range c.Exposed {
		all = append(all, docker.PortSummary{PrivatePort: uint16(port), Type: "tcp"})
	}
	return all
}
