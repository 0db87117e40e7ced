package dockerapi

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	docker "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/rundigitalplatform/rookery/api/container"
)

func (s *server) listContainers(v *view, r *http.Request) (any, error) {
	f, err := filtersOf(r, "id", "name", "label", "status", "health", "network", "ancestor", "exited", "volume", "publish", "expose",
		"since", "before")
	if err != nil {
		return nil, err
	}
	limit, err := strconv.Atoi(cmp.Or(r.FormValue("limit"), "0"))
	if err != nil {
		return nil, fail(http.StatusBadRequest, "limit must be a number")
	}
	if err := f.checkForContainers(v); err != nil {
		return nil, err
	}
	candidates, err := v.between(f["since"], f["before"])
	if err != nil {
		return nil, err
	}
	all, found := isSet(r, "all") || limit > 0 || len(f["status"]) > 0, []summary{}
	for _, c := range slices.Backward(candidates) {
		// A proxy sends requests to what this lists, so it leaves out containers that are being removed.
		runs := c.Up() || c.State == container.Restarting
		if !all && !runs || limit > 0 && len(found) == limit || !c.passes(f) {
			continue
		}
		one := c.summary()
		if private, err := s.maySeePrivate(r.Context(), c); err != nil {
			return nil, err
		} else if private {
			one.Command = strings.Join(expand(c.Command(), nil), " ")
		}
		found = append(found, one)
	}
	return found, nil
}

// checkForContainers refuses filters that have invalid values, or need a right that the caller lacks.
func (f filters) checkForContainers(v *view) error {
	for _, state := range f["status"] {
		if err := docker.ValidateContainerState(docker.ContainerState(state)); err != nil {
			return failure{err, http.StatusBadRequest}
		}
	}
	for _, ports := range slices.Concat(f["publish"], f["expose"]) {
		if _, err := network.ParsePortRange(ports); err != nil {
			return fail(http.StatusBadRequest, "invalid filter: %q is not a port or a range, such as 80 or 8000-8080/udp", ports)
		}
	}
	if len(f["volume"]) > 0 {
		return v.claimsRefused
	}
	return nil
}

// between returns the containers that were created after some and before some others, the oldest first.
func (v *view) between(since, before []string) ([]*instance, error) {
	from, to := 0, len(v.all)
	for i, name := range slices.Concat(since, before) {
		c, err := v.find(name)
		if err != nil {
			return nil, err
		}
		if at := slices.Index(v.all, c); i < len(since) {
			from = max(from, at+1)
		} else {
			to = min(to, at)
		}
	}
	return v.all[min(from, to):to], nil
}

func (c *instance) passes(f filters) bool {
	exited := func(code string) bool { return c.State == container.Exited && code == strconv.Itoa(c.ExitCode) }
	publishes := func(ports string) bool {
		return c.hasPort(ports, func(p docker.PortSummary) uint16 { return p.PublicPort })
	}
	exposes := func(ports string) bool {
		return c.hasPort(ports, func(p docker.PortSummary) uint16 { return p.PrivatePort })
	}
	return f.begins("id", c.ID) && f.named(c.Name, "/"+c.Name) && f.labelled(c.labels) && f.is("status", c.State) &&
		f.is("health", cmp.Or(c.Health, noHealthCheck)) && f.match("network", c.isOn) && f.match("ancestor", c.hasImage) &&
		f.match("exited", exited) && f.match("volume", c.hasMount) && f.match("publish", publishes) && f.match("expose", exposes)
}

func (c *instance) isOn(want string) bool {
	return slices.ContainsFunc(c.networks(), func(name string) bool { return want == name || want == idOf(name) })
}

// hasMount takes the name of a volume, or the source or destination of a mount.
func (c *instance) hasMount(want string) bool {
	return want != "" && slices.ContainsFunc(c.mounts(), func(m mountPoint) bool {
		return want == m.Name || want == m.Source || want == m.Destination
	})
}

// hasPort reports whether a number of one of the container's ports is in a valid range.
func (c *instance) hasPort(ports string, number func(docker.PortSummary) uint16) bool {
	want, _ := network.ParsePortRange(ports) // checkForContainers has parsed it
	return c.Up() && slices.ContainsFunc(c.ports(), func(p docker.PortSummary) bool {
		return p.Type == string(want.Proto()) && number(p) != 0 && number(p) >= want.Start() && number(p) <= want.End()
	})
}

const noHealthCheck = "none"

func (c *instance) summary() summary {
	s := summary{
		ID: c.ID, Names: []string{"/" + c.Name}, Image: c.Image(), ImageID: c.imageID(), Created: c.Created.Unix(),
		Ports: []docker.PortSummary{}, Labels: c.labels, State: c.State, Status: c.StatusText(time.Now()),
		Health: healthState{cmp.Or(c.Health, noHealthCheck)}, Mounts: c.mounts(),
	}
	s.HostConfig.NetworkMode, s.NetworkSettings.Networks = c.networkMode, c.endpoints
	if c.Up() {
		s.Ports = c.ports()
	}
	return s
}
