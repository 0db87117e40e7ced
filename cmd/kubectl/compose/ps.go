package compose

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/container"
)

// row is a container with the fields that `docker compose ps --format json` has, and where it runs.
type row struct {
	ID, Name, Names, Image, Command, Project, Service string
	CreatedAt, RunningFor                             string
	State, Status, Health                             string
	ExitCode                                          int
	Ports                                             string
	Publishers                                        []publisher
	Peer, Pod                                         string
}

type publisher struct {
	URL                       string
	TargetPort, PublishedPort int
	Protocol                  string
}

func psCommand(s *session) *cobra.Command {
	var all, quiet, services, noTrunc, orphans bool
	var format, filter string
	var states []string
	c := &cobra.Command{
		Use: "ps [SERVICE...]", Short: "List containers", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose ps -a\n  rookery compose ps --format json web",
	}
	f := c.Flags()
	f.BoolVarP(&all, "all", "a", false, "also those that do not run, and those of run")
	f.BoolVarP(&quiet, "quiet", "q", false, "print only their IDs")
	f.BoolVar(&services, "services", false, "print only their services")
	f.StringVar(&format, "format", "table", "table, json, or a Go `template`, which may begin with table")
	f.StringArrayVar(&states, "status", nil, "only those in this `state`: created, running, paused, restarting, removing or exited")
	f.StringVar(&filter, "filter", "", "as --status, written `status=STATE`")
	f.BoolVar(&noTrunc, "no-trunc", false, "print whole IDs and commands")
	f.BoolVar(&orphans, "orphans", true, "also those of services that the files no longer have")
	c.RunE = func(c *cobra.Command, args []string) error {
		if state, ok := strings.CutPrefix(filter, "status="); ok {
			states = append(states, state)
		} else if filter != "" {
			return fmt.Errorf("--filter %s: the only filter is status=STATE", filter)
		}
		model, project, err := s.find(c.Context(), args)
		if err != nil {
			return err
		}
		if !orphans {
			args = enabled(model, args)
		}
		containers, err := project.Containers(c.Context(), args)
		if err != nil {
			return err
		}
		containers = slices.DeleteFunc(containers, func(one container.Container) bool {
			runs := (one.Active() || one.State == container.Removing) && !one.OneOff
			return !slices.Contains(states, one.State) && (len(states) > 0 || !all && !runs)
		})
		project.ReadExits(c.Context(), containers)
		var rows []row
		for _, one := range containers {
			rows = append(rows, newRow(project.Name, one, time.Now(), noTrunc || quiet))
		}
		switch {
		case quiet:
			return printLines(s.Out, rows, func(r row) string { return r.ID })
		case services:
			return printLines(s.Out, rows, func(r row) string { return r.Service })
		}
		return printRows(s.Out, format, rows,
			"{{.Name}}\t{{.Image}}\t{{.Command}}\t{{.Service}}\t{{.RunningFor}}\t{{.Status}}\t{{.Ports}}\t{{.Peer}}")
	}
	return c
}

func newRow(project string, c container.Container, now time.Time, whole bool) row {
	r := row{
		ID: c.ID, Name: c.Name, Names: c.Name, Image: c.Image(), Project: project, Service: c.Service,
		CreatedAt:  c.Created.Local().Format("2006-01-02 15:04:05 -0700 MST"),
		RunningFor: units.HumanDuration(now.Sub(c.Created)) + " ago",
		State:      c.State, Status: c.StatusText(now), Health: c.Health, ExitCode: c.ExitCode, Peer: c.Peer, Pod: c.PodName(),
		Publishers: []publisher{},
	}
	command := []rune(strings.Join(c.Command(), " "))
	if !whole {
		if r.ID = fmt.Sprintf("%.12s", r.ID); len(command) > 20 {
			command = append(command[:19], '…')
		}
	}
	r.Command = strconv.Quote(string(command))
	var ports []string
	for _, port := range c.Exposed {
		ports, r.Publishers = append(ports, fmt.Sprintf("%d/tcp", port)), append(r.Publishers, publisher{TargetPort: port, Protocol: "tcp"})
	}
	for _, p := range c.Ports {
		protocol, target := strings.ToLower(string(p.Protocol)), p.Port
		target.First, target.Last = uint16(p.Target), uint16(p.Target)+p.Last-p.First
		ports = append(ports, fmt.Sprintf("%s->%s/%s", net.JoinHostPort(p.Address().String(), p.Numbers()), target.Numbers(), protocol))
		for public, private := range p.Pairs() {
			r.Publishers = append(r.Publishers, publisher{p.Address().String(), private, public, protocol})
		}
	}
	r.Ports = strings.Join(ports, ", ")
	return r
}

func portCommand(s *session) *cobra.Command {
	var protocol string
	var index int
	c := &cobra.Command{
		Use: "port SERVICE PRIVATE_PORT", Short: "Print the published port for a port of a container", Args: cobra.ExactArgs(2),
		Example: "  rookery compose port web 80", Long: "It is the same on every peer, and for every replica.",
	}
	choiceFlag(c.Flags(), &protocol, "protocol", "the port's protocol", "tcp", "udp", "sctp")
	c.Flags().IntVar(&index, "index", 0, "the `number` of the replica")
	c.RunE = func(c *cobra.Command, args []string) error {
		private, err := strconv.ParseUint(args[1], 10, 16)
		if err != nil {
			return fmt.Errorf("%q is not a port: say its number, and --protocol udp if it is one of UDP", args[1])
		}
		_, project, err := s.findEach(c.Context(), args[:1])
		if err != nil {
			return err
		}
		one, err := project.Container(c.Context(), args[0], index)
		if err != nil {
			return err
		}
		r := newRow(project.Name, one, time.Now(), true)
		for _, p := range r.Publishers {
			if p.PublishedPort != 0 && p.TargetPort == int(private) && p.Protocol == protocol {
				_, err := fmt.Fprintln(s.Out, net.JoinHostPort(p.URL, strconv.Itoa(p.PublishedPort)))
				return err
			}
		}
		return fmt.Errorf("no port %d/%s for container %s, which has [%s]", private, protocol, r.Name, r.Ports)
	}
	return c
}
