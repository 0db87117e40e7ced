package peer

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	gw "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/admin/status/collect"
	"github.com/rundigitalplatform/rookery/admin/status/monitor"
	"github.com/rundigitalplatform/rookery/admin/status/netcheck"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/refused"
	"github.com/rundigitalplatform/rookery/network/services"
	"github.com/rundigitalplatform/rookery/peer/alerting"
	"github.com/rundigitalplatform/rookery/peer/routes/front"
	"github.com/rundigitalplatform/rookery/peer/sitesettings"
)

// outward are the parts that answer others: clients of Services, and people. They are made once the pod network is up,
// and before the API is ready.
type outward struct {
	dns       *dnsserver.Server
	proxy     *ingress.Proxy
	faults    ingress.Faults // of the proxy, and of the leader's work on Ingresses
	balancer  *services.Controller
	refusals  *refused.Watcher
	announcer *announce.Announcer // nil: there are no addresses to announce
	netcheck  *netcheck.Checker

	operations operations
	settings   *sitesettings.Keeper // nil: see [Config.Settings]

	collector *collect.Collector
	monitor   *monitor.Monitor
	alerts    *alerting.Alerts
	alertFeed alerting.Feed
	server    *front.Server
	kubelet   *front.Kubelet
	docker    *dockerServer
}

// composeServices makes what leads to pods: DNS, the ingress proxy, the rules of Services, addresses on the LAN.
func (p *Peer) composeServices() error {
	inf, settings, log := p.api.Informers(), p.id.Settings(), p.log.With("component", "network")
	kube, err := dnsserver.NewKube(inf)
	if err != nil {
		return err
	}
	if p.dns, err = p.newDNS(kube); err != nil {
		return err
	}
	proxy, err := p.ingressConfig()
	if err != nil {
		return err
	}
	proxy.Slices, proxy.Source, proxy.Split = kube.Slices, p.network.ProxyAddress, p.rollouts.Split
	proxy.Reached, proxy.Sockets = p.prober.Reaches, p.machine.Sockets
	proxy.Changed = p.live.Subscribe() // for as long as the daemon runs
	proxy.Issue, proxy.Issued, proxy.Metrics = p.lanCA.Issue, p.lanCA.Issued, ingress.NewMetrics()
	proxy.HasGateways = func() bool { return p.api.Used(gw.Resource("gateways")) }
	proxy.ReleasePorts, proxy.Listening = p.machine.Packets.ReleasePorts, p.site.SetIngress
	proxy.HoldPorts = func(ctx context.Context, ports []uint16) error {
		if !p.shutdown.LeavesPods() { // clients are to try another peer at once
			return nil
		}
		return p.machine.Packets.HoldPorts(ctx, ports)
	}
	if p.proxy, err = ingress.New(proxy); err != nil {
		return err
	}
	zone := func() string { return zoneOf(inf.Core().V1().Nodes().Lister(), p.id.Name()) }
	selves := func() []services.Self { return balancerSelves(p.id.Name(), zone(), p.cfg.Advertised, settings) }
	if p.hosts, err = newHostNetwork(p); err != nil {
		return err
	}
	p.balancer = services.New(services.Config{
		Services: inf.Core().V1().Services(), Slices: inf.Discovery().V1().EndpointSlices(),
		Alive: p.routes.Reached, Reached: p.prober.Reaches, Changed: p.live.Subscribe(), Zone: zone, Split: p.rollouts.Split,
		Rules: p.network, Section: network.ServicesSection, Families: selves(), Log: log,
		Publishing: services.Publishing{
			Own: p.network.Own(), Yielded: []uint16{proxy.HTTP, proxy.HTTPS}, Prepare: p.network.SetPublishing,
			Site: p.site.Rules, SiteWritten: p.site.Written, Hosts: p.hosts.Rules, HostsWritten: p.hosts.Written,
		},
	})
	p.netcheck = netcheck.New(netcheck.Config{
		Self: p.id.Name(), Settings: settings, Network: p.network, Informers: inf, Records: p.registry.Peers,
		Alive: p.live.Pods().Alive, Selves: selves, Split: p.rollouts.Split, Unserved: p.balancer.Unserved, Log: p.log,
		Reached: p.prober.Reaches,
	})
	p.refusals = newRefusals(p.machine.Packets, settings, inf.Core().V1().Pods().Lister(), log)
	p.machine.Metrics.MustRegister(proxy.Metrics, p.policies, p.refusals)
	if len(p.cfg.LoadBalancer)+len(p.cfg.SiteAddress) > 0 && p.rehearsal == nil {
		p.announcer = p.newAnnouncer()
		p.network.SetAnnouncer(p.announcer)
	}
	return nil
}

func (p *Peer) newDNS(source *dnsserver.Kube) (*dnsserver.Server, error) {
	cfg := p.cfg.DNS
	cfg.Port, cfg.Sockets = p.network.DNSPort(), p.machine.Sockets
	for _, r := range p.id.Settings().Ranges() {
		cfg.Addrs = append(cfg.Addrs, netip.AddrPortFrom(r.DNS, 53))
		cfg.Networks = append(cfg.Networks, r.PodCIDR, r.ServiceCIDR)
	}
	cfg.Source, cfg.Alive, cfg.Peers, cfg.LAN.Peers = source, p.live.Pods().Alive, p.addresses.Of, p.roster.Balancers
	cfg.Reached, cfg.LAN.Site = p.prober.Reaches, p.site.InUse
	cfg.Pods = dnsserver.Pods{Kube: source, At: p.network.PodAt, Remote: p.network.Remote, Dial: p.network.DialFrom}
	cfg.AwaitSource = 30 * time.Second // after that, names outside the cluster are better than none
	cfg.Logger = p.log.With("component", "dnsserver")
	if cfg.LAN.Listen == nil && p.cfg.LANNames {
		cfg.LAN.Listen = func() []netip.AddrPort { return p.addresses.Listening(53) }
	}
	if p.rehearsal == nil { // a copy of the site raises no alarm about the spare machine's network
		nodes := p.api.Informers().Core().V1().Nodes().Lister()
		cfg.Internet = uplinkRecord{Self: p.id.Name(), Nodes: nodes, Client: p.client.CoreV1().Nodes()}
	}
	cfg.Metrics = dnsserver.NewMetrics()
	p.machine.Metrics.MustRegister(cfg.Metrics)
	return dnsserver.New(cfg)
}

// ingressConfig is what the proxy and the leader's work on Ingresses have in common.
func (p *Peer) ingressConfig() (ingress.Config, error) {
	cfg, err := p.cfg.Ingress, error(nil)
	cfg.Client, err = kubernetes.NewForConfig(configFor(p.api, "ingress"))
	cfg.Node, cfg.Informers, cfg.StartInformers = p.id.Name(), p.api.Informers(), p.api.StartInformers
	cfg.Faults, cfg.Alive, cfg.Logger = &p.faults, p.live.Pods().Alive, p.log.With("component", "ingress")
	cfg.Domain, cfg.Networks = p.id.Settings().Domain, p.id.Settings().Networks()
	cfg.SiteAddresses, cfg.SiteNames = p.site.InUse, func() ([]string, error) { return siteNames(p) }
	cfg.AwaitGateway = func(ctx context.Context) error { return p.api.AwaitObject(ctx, gw.GroupName+"/gateways") }
	cfg.Objects = func() (dynamic.Interface, error) {
		return dynamic.NewForConfig(configFor(p.api, "ingress"))
	}
	if len(p.cfg.LoadBalancer) > 0 {
		cfg.BalancerClass = controller.LoadBalancerClass
	}
	cfg.Hidden = func(node string) bool {
		m, _ := p.members.Member(node)
		return m.Hidden
	}
	return cfg, err
}

// newRefusals tells what pods of this peer were not allowed to send or to get.
func newRefusals(packets Packets, settings identity.Settings, pods corelisters.PodLister, log *slog.Logger) *refused.Watcher {
	cfg := refused.Config{Counts: packets.Counts, Device: network.Device, Pods: pods, Log: log}
	for _, r := range settings.Ranges() {
		cfg.Families = append(cfg.Families, nft.FamilyOf(r.PodCIDR.Addr()))
	}
	return refused.New(cfg)
}

// newAnnouncer answers on the LAN for the addresses of Services and of the site.
func (p *Peer) newAnnouncer() *announce.Announcer {
	inf, pool := p.api.Informers(), slices.Clone(p.cfg.LoadBalancer)
	for _, a := range p.cfg.SiteAddress {
		pool = append(pool, controller.AddressRange{First: a, Last: a})
	}
	var families []knftables.Family
	for _, r := range pool {
		if f := nft.FamilyOf(r.First); !slices.Contains(families, f) {
			families = append(families, f)
		}
	}
	cfg := announce.Config{
		Services: inf.Core().V1().Services(), Slices: inf.Discovery().V1().EndpointSlices(),
		Nodes: inf.Core().V1().Nodes(), Client: p.client.CoreV1().Nodes(), Families: families,
		Self: p.id.Name(), Address: p.addresses.Advertised, Peers: p.roster.Announcers, Changed: p.live.Subscribe(),
		Overlaps: func(n netip.Prefix) bool {
			return slices.ContainsFunc(pool, func(r controller.AddressRange) bool {
				return n.Contains(r.First) || r.Contains(n.Addr())
			})
		},
		SetMedium: p.members.SetMedium, Log: p.log.With("component", "network"),
	}
	if len(p.cfg.LoadBalancer) > 0 {
		cfg.Ours = func(a netip.Addr) bool {
			return !slices.Contains(p.cfg.SiteAddress, a) &&
				slices.ContainsFunc(p.cfg.LoadBalancer, func(r controller.AddressRange) bool { return r.Contains(a) })
		}
	}
	if len(p.cfg.SiteAddress) > 0 {
		cfg.Site, cfg.Listeners = p.site, p.hosts.Listeners
	}
	return announce.New(cfg)
}
