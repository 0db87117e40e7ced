package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/network/lanlink"
)

// The routing table of a pod on a LAN that has its default routes into the pod network, and the priority of its rules,
// which come before a VPN's.
const clusterTable, clusterRule = 82, 82

// What a pod sends from an interface without the default route takes the main table's other routes by mainRule, or else
// that interface's table by answerRule. The tables are numbered from answerTables.
const mainRule, answerRule, answerTables = 83, 84, 8400

// podRoute is a route in a pod.
type podRoute struct {
	table  int // 0: main
	to     netip.Prefix
	via    netip.Addr
	device int        // its index
	from   netip.Addr // the source of what takes it; zero: the device's address
}

func (r podRoute) netlink() *netlink.Route {
	return &netlink.Route{Table: r.table, Dst: prefix(r.to), Gw: r.via.AsSlice(), LinkIndex: r.device, Src: r.from.AsSlice()}
}

func anywhere(like netip.Addr) netip.Prefix { return netip.PrefixFrom(like, 0).Masked() }

// routeCluster keeps the pod network reachable beside a default route to the LAN. Answers from the pod's address in it
// go back there, also those for a client of a published port.
func (p *lanPod) routeCluster() error {
	eth, err := p.ns.LinkByName(p.veth.inPod())
	if err != nil {
		return fmt.Errorf("find %s in the pod: %w", p.veth.inPod(), err)
	}
	for i, f := range p.net.cfg.Families {
		own := p.veth.addrs[i]
		back := podRoute{table: clusterTable, to: anywhere(own), via: gateway(own), device: eth.Attrs().Index}
		err = errors.Join(err, p.addRule(sourceRule(own, clusterRule, clusterTable)), p.ns.RouteReplace(back.netlink()),
			p.ns.Do(func() error { return showSubnets(p.veth.inPod(), f.networks()...) }))
	}
	if err != nil {
		return fmt.Errorf("route the pod network in the pod: %w", err)
	}
	return nil
}

// routeAnswers has the clients behind a LAN's router answered through it, though the default route leads elsewhere.
func (p *lanPod) routeAnswers() (err error) {
	for i, link := range p.links {
		if !link.NoDefaultRoute {
			continue
		}
		for _, own := range link.Addrs() {
			specific := sourceRule(own, mainRule, unix.RT_TABLE_MAIN)
			specific.SuppressPrefixlen = 0
			err = errors.Join(err, p.addRule(specific), p.addRule(sourceRule(own, answerRule, answerTables+i)))
		}
	}
	if err != nil {
		return fmt.Errorf("route the LAN's clients in the pod: %w", err)
	}
	return nil
}

func sourceRule(from netip.Addr, priority, table int) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Family, rule.Priority, rule.Src, rule.Table = netlinkFamily(anywhere(from)), priority, host(from), table
	return rule
}

// addRule is idempotent.
func (p *lanPod) addRule(rule *netlink.Rule) error {
	if err := p.ns.RuleAdd(rule); !errors.Is(err, unix.EEXIST) {
		return err
	}
	return nil
}

// machine returns the addresses on an interface's LAN that this peer answers for, its own first. It has none there
// without one of its own.
func (p *lanPod) machine(link *lanlink.Link) ([]netip.Addr, error) {
	own, err := link.Machine()
	if len(own) == 0 {
		return nil, err
	}
	held := slices.DeleteFunc(p.net.cfg.LANs.held(), func(addr netip.Addr) bool { return !link.IPv4().Contains(addr) })
	return append(own, held...), nil
}

// route sets the pod's default routes. The kernel passes no frames between an interface and its parent, so the pod
// and this peer reach each other through the pod network's device. Only changes are written: the pod may have
// routes of its own.
func (p *lanPod) route(ctx context.Context) error {
	eth, err := p.ns.LinkByName(p.veth.inPod())
	if err != nil {
		return fmt.Errorf("find %s in the pod: %w", p.veth.inPod(), err)
	}
	var routes []podRoute
	var shortcuts []shortcut
	for i, link := range p.links {
		machine, err := p.machine(link)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(p.veth.addrs, netip.Addr.Is4) {
			machine = nil
		}
		if len(machine) > 0 {
			shortcuts = append(shortcuts, shortcut{device: p.veth.device, pod: link.IPv4().Addr(), machine: machine[0]})
		}
		through := func(to netip.Prefix) podRoute { // a UDP server answers from the source of the route
			return podRoute{to: to, via: gateway(to.Addr()), device: eth.Attrs().Index, from: link.IPv4().Addr()}
		}
		for _, addr := range machine {
			routes = append(routes, through(netip.PrefixFrom(addr, addr.BitLen())))
		}
		for _, router := range link.Gateways {
			r := podRoute{to: anywhere(router), via: router, device: link.Index()}
			if slices.Contains(machine, router) {
				r = through(anywhere(router))
			}
			if link.NoDefaultRoute {
				r.table = answerTables + i
			}
			routes = append(routes, r)
		}
	}
	return errors.Join(p.net.setShortcuts(ctx, p.veth, shortcuts), p.setRoutes(routes))
}

func (p *lanPod) setRoutes(routes []podRoute) error {
	for _, r := range p.routes {
		if slices.Contains(routes, r) {
			continue
		}
		if err := p.ns.RouteDel(r.netlink()); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the route to %s in the pod: %w", r.to, err)
		}
	}
	for _, r := range routes {
		if slices.Contains(p.routes, r) {
			continue
		}
		if err := p.ns.RouteReplace(r.netlink()); err != nil {
			return fmt.Errorf("route %s in the pod: %w", r.to, err)
		}
	}
	p.routes = routes
	return nil
}
