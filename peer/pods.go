package peer

import (
	"context"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/backups"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/admin/history/sampler"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/control/rollout/traffic"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/private"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/network/policy"
	"github.com/rundigitalplatform/rookery/network/routes"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/fence/lease"
	"github.com/rundigitalplatform/rookery/node/images/exchange"
	"github.com/rundigitalplatform/rookery/node/podlogs"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/peer/addresses"
	"github.com/rundigitalplatform/rookery/peer/hostnetwork"
	"github.com/rundigitalplatform/rookery/peer/power/departure"
	"github.com/rundigitalplatform/rookery/peer/power/shutdown"
	"github.com/rundigitalplatform/rookery/peer/volumes"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman"
	"github.com/rundigitalplatform/rookery/volume/folders"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/mounts"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// local are the parts that run this machine's pods. They are made once this peer's record is known, and before the
// API is ready: leader work that uses them waits for that.
type local struct {
	client   kubernetes.Interface // as this peer's Node
	network  PodNetwork
	policies *policy.Controller
	hosts    *hostnetwork.Keeper
	routes   *routes.Keeper
	prober   Prober
	rollouts *traffic.Splitter

	volumes    *volumes.Volumes
	locks      *runner.Store
	folders    Folders
	holder     *lease.Holder
	taker      *take.Taker
	backups    *schedule.Scheduler
	backupSite *backups.Site

	history  *sampler.Sampler
	images   *exchange.Exchange
	agent    lateAgent
	shutdown *shutdown.Sequence
}

// lateAgent stands for the agent in the parts that are made before it because it needs them. They call it only once
// they run.
type lateAgent struct{ *node.Agent }

// admitFunc holds pods back until their policies are in the rules.
type admitFunc func(context.Context) error

func (f admitFunc) Admit(ctx context.Context) error { return f(ctx) }

// composeNetwork makes the pod network with this peer's share of it, its policies and its routes.
func (p *Peer) composeNetwork(self cluster.Peer) (err error) {
	ports, settings, log := p.cfg.Ports, p.id.Settings(), p.log.With("component", "network")
	packets := network.Config{
		Address: p.addresses.Underlay(), Families: families(settings, self.PodCIDR), DNSPort: dnsPort(p.machine.Packets, settings),
		Backend: p.registry.Backend(), Key: overlay.Key(p.id.WireGuardKey()), Port: int(ports.WireGuard),
		WireGuard: p.cfg.WireGuard, Began: p.members.SetWireGuardStarted,
		Dir: filepath.Join(p.cfg.DataDir, "network"), ManualFirewall: p.cfg.ManualFirewall, Log: log,
		Reserved: map[string]uint16{
			"the API and the other peers": ports.API, "gossip": ports.Gossip, "the pod network": ports.WireGuard,
		},
		LANs: lanConfig(p), Exposed: private.IsPublic(p.cfg.Advertised),
		// The policies are made after the network that asks for them.
		Admission: admitFunc(func(ctx context.Context) error {
			p.hosts.Admit(ctx)
			return p.policies.Admit(ctx)
		}),
	}
	if p.network, p.prober, err = p.machine.Packets.Open(packets, self.Name, p.live.Wake); err != nil {
		return err
	}
	inf := p.api.Informers()
	p.policies = policy.New(policy.Config{
		Policies: inf.Networking().V1().NetworkPolicies(), Pods: inf.Core().V1().Pods(),
		Namespaces: inf.Core().V1().Namespaces(), Families: policySelves(self, settings),
		Network: p.network, Section: network.PoliciesSection, Log: log, Isolated: p.rehearsal.Isolated(),
	})
	p.routes = routes.New(routes.Config{
		Self: self.Name, Settings: settings, Network: p.network, Store: p.store, Records: p.registry, Liveness: p.live.Pods(),
		Member: p.members.Member, Hidden: p.port.Hidden, Meeting: p.keepers.Meeting, Underlay: p.addresses.Underlay,
		Log: p.log,
	})
	return nil
}

// composeRollouts makes what divides the connections of Services and Ingresses among versions.
func (p *Peer) composeRollouts(cluster.Peer) error {
	client, err := clientFor(p.api, "rollouts")
	if err != nil {
		return err
	}
	p.rollouts = traffic.New(traffic.Config{
		Client: client, Pods: p.api.Informers().Core().V1().Pods().Lister(), Changed: p.live.Wake,
		Peers: p.roster.Living, Ask: p.remote.Answers, Log: p.log,
	})
	return nil
}

// composeData makes what guards the data of pods: volumes, the fencing lease, backups.
func (p *Peer) composeData(self cluster.Peer) (err error) {
	cfg, core := p.cfg, p.api.Informers().Core().V1()
	nodes := core.Nodes().Lister()
	resticDir := filepath.Join(cfg.DataDir, "restic")
	p.backupSite = backups.New(backups.Config{
		Self: self.Name, Own: cfg.Backups, Store: p.store, Keys: p.keys, Roster: p.roster, Do: p.remote.Do,
		ResticDir: resticDir, DataDir: cfg.DataDir,
		Pools:     func() map[string]string { return p.volumes.PoolDirs() }, // which are made next
		Suspended: p.rehearsal.Refusal("makes no backups"),
	})
	p.locks = runner.NewStore(p.store, self.Name)
	p.volumes, err = volumes.New(volumes.Config{
		Self: self.Name, Dir: filepath.Join(cfg.DataDir, "volumes"), Operations: p.locks, Locked: p.locks.Locked,
		SiteRestic: p.backupSite.Restic, ResticDir: resticDir,
		CopyLimit: cfg.CopyLimit, Eviction: cfg.Pods.Resources.Eviction, Freezer: p.machine.Runtime.Freezer,
		Checkpoints: checkpointsIn(p.store), Site: func() (string, error) { return p.taker.ClusterID() },
		API: p.api, Agent: &p.agent, Remote: p.remote, Liveness: p.live, Sync: p.store.Sync, Log: p.log,
		Peers:    func() map[string]lifecycle.Peer { return p.roster.VolumePeers(nodes) },
		Unleased: func() bool { return p.holder.Unleased() }, // the holder is made next: it needs the copies
		Paused:   func(f podman.Freezer) bool { return p.holder.Freezes(string(f)) },
		Lease:    func() mounts.Lease { return p.holder }, MountProgram: cfg.Mount,
		FoldersDir: folder.Machine(cfg.DataDir).RunDir(), SettlePool: cfg.SettlePool,
		System: p.machine.System, Pools: p.machine.Disks, Mounts: p.machine.Mounts,
		Gate:         gateOf(p.machine.Mounts, gate.Process{Dir: gate.DirIn(folder.Machine(cfg.DataDir).RunDir()), Program: cfg.Mount}),
		PathsChanged: func() { p.agent.VolumesChanged() },
	})
	if err != nil {
		return err
	}
	p.locks.Vacate = p.volumes.Vacate
	p.locks.Shown = func(claim string) string { return p.volumes.Survey.Aliases().Name(claim) }
	p.folders = p.machine.Mounts.Folders(folders.Config{
		Self: self.Name, Machine: folder.Machine(cfg.DataDir), Client: p.volumes.Client, Snapshots: p.volumes.Snapshots,
		Informers: core, Sync: p.store.Sync, Files: p.volumes.Mounts, Program: cfg.Mount, Kubeconfig: p.id.KubeconfigPath(),
		Members: p.members.Snapshot, Volumes: p.volumes.Survey.Volumes, Operations: p.locks, Binder: p.volumes.Binder,
		Log: p.log.With("component", "folders"),

		Pool: p.volumes.FolderPool, Recovery: p.volumes.Recovery(), Head: p.volumes.Head,
		Withdrawal: p.volumes.Withdrawal, Withdraw: p.volumes.Copier.Withdraw,
		Sandboxes: func(ctx context.Context, pod *corev1.Pod) ([]runtime.Sandbox, error) {
			return p.machine.Runtime.List(ctx, map[string]string{spec.LabelPodUID: string(pod.UID)})
		},
	})
	p.holder = lease.NewHolder(lease.HolderConfig{
		Renew: p.leases.Renew, Sync: p.store.Sync, Records: p.registry.Peers,
		Claims: core.PersistentVolumeClaims().Lister(), Volumes: core.PersistentVolumes().Lister(),
		Agent: &p.agent, Copies: p.volumes.Copier, Group: p.machine.Runtime.Group, Mounted: p.volumes.Mounts.NeedLease,
		Machine: p.machine.Freezer, Yields: func() bool { return p.roster.Yields(self.Name) }, Log: p.log,
		Self: self.Name, Restarts: &lease.Restarts{Store: p.store}, Replicating: p.volumes.Copier.Synced,
		EachOnce: func(each func(*corev1.Pod, *runtime.Sandbox, bool)) bool { return p.agent.EachOnce(each) },
		Client:   p.volumes.Client.CoreV1(),
		Folders:  boundFolders(p),
		Silence: func() time.Duration {
			if !p.leases.Replaceable() {
				return 0
			}
			return p.members.Silence()
		},
	})
	p.images = newImageExchange(p)
	p.taker = take.New(take.Config{
		Version: cfg.Version, Identity: p.id, Store: p.store, Keys: p.keys, Records: p.registry.Peers, Volumes: p.volumes,
		Images: imagesForBackup(p),
	})
	p.backups = schedule.New(schedule.Config{
		Self: p.id.Name(), Site: p.backupSite, Taker: p.taker, Store: p.store, ReadBack: readBack, Log: p.log,
		Restoring: p.volumes.Restoring, Restic: p.volumes, ReadRestic: p.volumes.ReadRestic, Updating: p.volumes.Unsettled,
	})
	return nil
}

// readBack is [schedule.ReadBack].
func readBack(ctx context.Context, store blobstore.Store, name string, key *backup.Key) ([]backup.Volume, bool, error) {
	contents, err := restore.ReadBack(ctx, store, name, key)
	if contents == nil {
		return nil, false, err
	}
	return contents.Volumes, true, err
}

// composeHistory makes what remembers usage and crashes.
func (p *Peer) composeHistory(self cluster.Peer) error {
	client, err := clientFor(p.api, "history")
	if err != nil {
		return err
	}
	p.history = sampler.New(sampler.Config{
		Self: self.Name, DataDir: p.cfg.DataDir, Client: client, Agent: &p.agent, Diagnosis: p.cfg.Diagnosis,
		Volumes: p.api.Informers().Core().V1().PersistentVolumes().Lister(), Store: p.volumes.Opened,
		Peers: p.roster.Info, Admin: p.remote.Admin, Log: p.log.With("component", "history"),
	})
	return nil
}

// composeAgent makes the agent, which needs all of the above, and what ends its pods at a shutdown.
func (p *Peer) composeAgent(self cluster.Peer) (err error) {
	cfg, pods, settings, log := p.cfg, p.cfg.Pods, p.id.Settings(), p.log.With("component", "node")
	asNode := p.api.ClientConfig(identity.PeerUserPrefix+self.Name, identity.PeerOrganization, "system:authenticated")
	if p.client, err = kubernetes.NewForConfig(asNode); err != nil {
		return err
	}
	// The API does not tell a node the logins of pods that run elsewhere.
	pullSecrets, err := corev1client.NewForConfig(configFor(p.api, "images"))
	if err != nil {
		return err
	}
	if pods.Resources.Machine == nil {
		pods.Resources.Machine = p.machine.System
	}
	p.agent.Agent, err = node.New(node.Config{
		Name: self.Name, Dir: filepath.Join(cfg.DataDir, "pods"), Logs: podlogs.Dir(pods.LogsDir), Logger: log,
		Client: p.client, Informers: p.api.Informers(), Secrets: p.keys, PullSecrets: pullSecrets, DataDir: cfg.DataDir,
		Runtime: p.machine.Runtime, Sources: p.images, Storage: cfg.Storage, Images: pods.Images, Crashed: p.history.Crashed,
		Volumes: p.volumes.Files, ClaimsChanged: p.volumes.Copier.Changed, Once: p.holder, Paused: p.holder.PodPaused,
		Network: p.network, RouteResolver: p.network.RouteResolver, Unplug: p.network.Unplug,
		ClusterDNS: settings.DNS, ClusterDomain: settings.Domain,
		PodCIDRs: settings.PeerCIDRs(self.PodCIDR), Port: cfg.Ports.ofNode(), Version: cfg.KubernetesVersion,
		Labels: pods.Labels, MaxPods: pods.Max, Resources: pods.Resources, Host: spec.ThisHost(pods.UnsafeSysctls),
		NodeAddresses: func() []corev1.NodeAddress { return addresses.OfNode(p.addresses.Self(), settings) },
		Unfit:         func() string { return p.roster.Unfit(self.Name) },
		Trial:         node.Trial{File: filepath.Join(cfg.DataDir, "trial-passed"), Program: pods.Trial},
		DockerSocket:  pods.DockerSocket,
		FileTools:     pods.FileTools,
		PluginDir:     filepath.Join(cfg.DataDir, "kubelet"),
		Workloads:     p.volumes.Client.AppsV1(),
		Jobs:          p.volumes.Client.BatchV1(),
		Devices:       p.volumes.Client.ResourceV1(),
		StartOrder:    startOrder(p),
		System:        p.machine.System,
		AwaitState:    p.blackout.AwaitState,

		WithholdShares: p.rehearsal != nil, Isolated: p.rehearsal.Isolated(),
	})
	if err != nil {
		return err
	}
	p.authorities.OnChange(p.agent.RenewTokens) // those of pods are to end with the CA before
	p.shutdown = shutdown.New(shutdown.Config{
		Departed: func(ctx context.Context) { p.volumes.Binder.Depart(ctx, p.shutdown.PowersOff()) },
		Self:     self.Name, Copies: p.volumes.Copier, Log: p.log, SetStopping: p.site.SetStopping,
		MachineStops: cfg.MachineStops, EndPods: cfg.EndPods, Stopped: cfg.Stopped, Logind: p.machine.System.WatchShutdown,
		Pods: departure.New(departure.Config{
			Name: self.Name, Client: p.volumes.Client, Informers: p.api.Informers(), Agent: p.agent.Agent,
			Alive: p.live.Alive, Resign: p.store.Resign, Stopping: p.volumes.Copier.SetStopping,
			Log: p.log.With("component", "departure"),
		}),
	})
	return nil
}

// SealFolders makes the live folders of a data directory unreadable where their volumes are not mounted. It comes before
// all that can keep a daemon from starting.
func SealFolders(dataDir string) error { return folders.Seal(folder.Machine(dataDir)) }
