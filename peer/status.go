package peer

import (
	"context"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/backup/backups"
	"github.com/rundigitalplatform/rookery/admin/console"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/admin/status/collect"
	"github.com/rundigitalplatform/rookery/admin/status/declared"
	"github.com/rundigitalplatform/rookery/admin/status/monitor"
	"github.com/rundigitalplatform/rookery/admin/status/selfcheck"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/peer/alerting"
	"github.com/rundigitalplatform/rookery/runtime"
)

// composeStatus makes what tells people how the site is: the status, the problems over time, alerts.
func (p *Peer) composeStatus() error {
	cfg, name, log := p.cfg, p.id.Name(), p.log.With("component", "problems")
	objects, err := declared.New(p.api, log)
	if err != nil {
		return err
	}
	objects.Sources = p.sources.Sources
	client, err := clientFor(p.api, "alerts")
	if err != nil {
		return err
	}
	p.alerts = alerting.New(alerting.Config{
		Self: name, File: filepath.Join(cfg.DataDir, "alerts.json"), Own: cfg.Alerts, Roster: p.roster,
		Leader: p.store.Leader, Alive: p.live.Alive, Admin: p.remote.Admin, Log: p.log.With("component", "alerts"),
		Sources: p.sources.Sources, Console: func() string { return ownConsole(p.siteConsoles(), p.roster.Consoles()) },
		// The monitor is made below: the troubles of alerts are among its problems.
		Problems: func() ([]adminwire.Problem, bool) { return p.monitor.WithEndings() },
	})
	p.collector = collect.New(collect.Config{
		Daemon: collect.Daemon{
			Name: name, Version: cfg.Version, Started: p.started, Settings: p.id.Settings(),
			Advertised: cfg.Advertised, Mended: cfg.Mended,
			Ports: status.Ports{API: cfg.Ports.API, Gossip: cfg.Ports.Gossip, WireGuard: cfg.Ports.WireGuard},
		},
		Store: p.store, Roster: p.roster, Gossip: p.members, Network: p.network, Agent: p.agent.Agent,
		Objects: objects, Informers: p.api.Informers(), Log: p.log,
		Parts: collect.Parts{
			SiteAddresses: p.site.Status, LoadBalancer: cfg.LoadBalancer, LAN: lanReport(p),
			Alive: p.live.Pods().Alive, Backend: p.registry.Backend, Ping: p.machine.Runtime.Ping, FullLeader: p.store.Refuses,
			// A pod that has just come only waits for the first answer.
			Fenced:   func() bool { return p.holder.Lost() && p.holder.Err() != nil },
			Unrouted: p.routes.Unrouted, Refusals: p.api.Refusals, Faults: p.faults.List, Served: p.proxy.Served,
			BacksUpVolumes: func() bool {
				to, unread := p.backupSite.Settings() // which is a problem of its own
				return unread != nil || !to.Off && to.To != "" && to.SavesVolumes()
			},
			SelfChecks: p.newSelfCheck().Problems, Unreached: p.prober.Unreached, FencedPod: fencedPod(p),
			UnreadyPod: func(uid types.UID) (corev1.PodStatus, bool) { return p.agent.UnreadyPod(uid) },
			NeedsLease: func(pod *corev1.Pod) bool { return p.holder.Applies(pod) },
			Volumes: func(ctx context.Context) []adminwire.Problem {
				return append(p.volumes.Survey.Problems(ctx), p.operations.routes.Problems()...)
			},
		},
	})
	p.monitor = monitor.New(monitor.Config{
		Self: name, File: filepath.Join(cfg.DataDir, "problems.json"), Changed: p.live.Subscribe(),
		Site: p.collector.Site, Own: p.collector.Own, Shared: p.collector.Shared, Remote: p.remote.Endpoint, Log: log,
		Lags: p.volumes.Copier.Lags,
	})
	p.machine.Metrics.MustRegister(p.monitor)
	p.alertFeed = alerting.Feed{Alerter: p.alerts, Client: client, Peers: p.live.Subscribe(), Problems: p.monitor.Changed()}
	return nil
}

// lanReport is nil for a peer that answers for no addresses.
func lanReport(p *Peer) func() *sitewire.Report {
	if p.announcer == nil {
		return nil
	}
	return p.announcer.Report
}

// unsavedData is told by the leader, whose settings count.
func unsavedData(p *Peer) func() []adminwire.Problem {
	lister := p.api.Informers().Core().V1().PersistentVolumes().Lister()
	return func() []adminwire.Problem {
		to, unread := p.backupSite.Settings() // which is a problem of its own
		volumes, err := lister.List(labels.Everything())
		if p.store.Leader() != p.id.Name() || unread != nil || err != nil {
			return nil
		}
		return backups.Unsaved(to, volumes, time.Now())
	}
}

// shareProblems are those of the NFS and SMB shares that this peer's pods have mounted.
func shareProblems(p *Peer) func() []adminwire.Problem {
	return func() (all []adminwire.Problem) {
		p.agent.ShareFaults(func(share, what, do string) {
			all = append(all, adminwire.OnPeer(p.id.Name(), "share/"+strings.TrimLeft(share, "/"), adminwire.Critical, what, do))
		})
		return all
	}
}

// ownConsole is the address of the site's console, or else of this peer's; "": it has none.
func ownConsole(at []netip.AddrPort, all []apiserver.ConsolePeer) string {
	for _, c := range all {
		if c.Self {
			at = append(at, c.Addresses...)
		}
	}
	if len(at) == 0 {
		return ""
	}
	return "https://" + at[0].String() + console.Path
}

// newSelfCheck lists the parts that can be unwell and live on.
func (p *Peer) newSelfCheck() *selfcheck.Checker {
	cfg := p.cfg
	loops := selfcheck.Loops{
		Node: p.agent.NodeErr, Volumes: p.volumes.Keeper.Err, GossipKey: p.gossipKey.Err,
		Services: p.balancer.Err, Policies: p.policies.Err, AppArmor: p.machine.Runtime.ProfileErr,
		ACMEDNS: cfg.Ingress.ACME.DNS.Validate, Usage: p.history.Usage.Err, Crashes: p.history.Crashes.Err,
		ClientTunnel: p.network.PublishingErr,
	}
	var conflicts func() []announce.Conflict
	siteProblems := func() []adminwire.Problem { return nil }
	if p.announcer != nil {
		loops.Announcements, conflicts = p.announcer.Err, p.announcer.Conflicts
		siteProblems = func() []adminwire.Problem { return p.site.Problems(p.announcer.Occupied(), p.announcer.Report()) }
	}
	return selfcheck.New(selfcheck.Config{
		Self: p.id.Name(), DataDir: cfg.DataDir, Settings: p.id.Settings(), Leader: p.store.Leader,
		Member: p.members.Member, Loops: loops, Agent: p.agent.Agent, Keys: p.keys, Backups: p.backups.Problems,
		Pods: p.api.Informers().Core().V1().Pods().Lister(), AuthFailures: p.proxy.AuthFailures, Paths: p.network.Paths,
		Strays: p.members.Strays, Clones: p.members.Clones, Conflicts: conflicts, Prober: p.prober,
		StandIns: p.network.StandInsErr, DataDirAtRest: p.machine.Disks.CheckDataDir, Upstreams: p.dns.UpstreamFaults,
		ShutdownDelay: p.shutdown.LogindDelay,
		Ports: selfcheck.Ports{
			DNS: p.dns.Unserved, Ingress: p.faults.List, Kubelet: p.kubelet.Problem, Published: p.balancer.Unserved,
			Masqueraded: p.network.Masqueraded, PublishedOn: p.balancer.PublishedOn, ListeningOn: p.hosts.ListeningOn,
		},
		More: []func() []adminwire.Problem{
			p.alerts.Problems, p.certs.Problems, p.imageUpdates.Problems, p.folders.Problems,
			unsavedData(p), p.backupSite.Problems, p.deviceProblems, p.signerProblems, shareProblems(p),
			p.volumes.Binder.Problems, p.backupSite.PlaceProblems, siteProblems, settingsProblems(p),
			pausedFolders(p), p.hosts.Problems, lanProblems(p),
			p.rehearsal.Remarks,
			roomProblems(p),
		},
		Unenforced: func() runtime.Unenforced { return runtime.UnenforcedBy(p.machine.Runtime) },
		Firewall: func(ctx context.Context, pods netip.Prefix) network.Feature {
			return p.machine.Packets.CheckFirewall(ctx, pods, cfg.openPorts(p.network.Backend())...)
		},
	})
}

// deviceProblems are those of device plugins and DRA drivers, and of pods that lack a device.
func (p *Peer) deviceProblems() (all []adminwire.Problem) {
	p.agent.DeviceFaults(func(id, what, do string) {
		problem := adminwire.OnPeer(p.id.Name(), id, adminwire.Warning, what, do)
		if strings.HasPrefix(id, "device-plugin/") || strings.HasPrefix(id, "dra-driver/") {
			problem.Early = adminwire.Remark // plugins register again after each restart
		}
		all = append(all, problem)
	})
	return all
}

// signerProblems are those of the certificates of pods. Each pod begins without one, also after a restart of the daemon.
func (p *Peer) signerProblems() (all []adminwire.Problem) {
	p.agent.CertificateFaults(func(id, what, do string) {
		problem := adminwire.OnPeer(p.id.Name(), id, adminwire.Warning, what, do)
		problem.Early = adminwire.Hidden
		all = append(all, problem)
	})
	return all
}
