package peer

import (
	"context"
	"net"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/admin/status/collect"
	"github.com/rundigitalplatform/rookery/admin/status/netcheck"
	"github.com/rundigitalplatform/rookery/admin/status/selfcheck"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/internal/host/fitness/disk"
	"github.com/rundigitalplatform/rookery/internal/host/sockets"
	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/network/routes"
	"github.com/rundigitalplatform/rookery/network/services"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/node/images/exchange"
	"github.com/rundigitalplatform/rookery/peer/abilities"
	"github.com/rundigitalplatform/rookery/peer/power/logind"
	"github.com/rundigitalplatform/rookery/peer/volumes"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/podman"
	"github.com/rundigitalplatform/rookery/volume/folders"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/journal/relay"
	"github.com/rundigitalplatform/rookery/volume/mounts"
)

// Machine is the seam between a peer and what it runs on. The rest of this package wires parts that decide, and that
// keep ordinary files in the data directory. linux.go has the real machine, and test/sim a simulated one.
// docs/design/simulation.md lists what does not go through it. All fields are required.
//
// Its interfaces get new methods as a peer needs more, so only this module implements them.
type Machine struct {
	System  System
	Sockets sockets.Stack
	Runtime Runtime
	Disks   Disks
	Mounts  Mounts
	Packets Packets
	Freezer Freezer
	// Metrics is the registry of the peer's process.
	Metrics prometheus.Registerer
}

// System is the kernel and the init system.
type System interface {
	system.System
	node.Machine
	// WatchShutdown is [logind.Run].
	WatchShutdown(context.Context, logind.Config) error
}

// Runtime runs the containers. [podman.Runtime] is one, and has the contracts.
type Runtime interface {
	runtime.Runtime
	exchange.Engine
	Group(*runtime.Sandbox) (string, error)
	Freezer(*runtime.Sandbox) (podman.Freezer, error)
	ProfileErr() error
}

// Disks hold the data directory and the pools of volumes.
type Disks interface {
	volumes.Pools
	// Probe is [disk.Probe].
	Probe(of string, places func() []disk.Place) fitness.Probe
	// CheckDataDir is [check.DataDirAtRest].
	CheckDataDir(dir string) check.Finding
}

// Mounts put volumes on the machine's own paths, as live folders.
type Mounts interface {
	mounts.Table
	// Folders is [folders.New]. It needs FUSE.
	Folders(folders.Config) Folders
}

// gateOf is the journal process of a machine. [Mounts] without FUSE have one of their own.
func gateOf(m Mounts, process gate.Process) relay.Gate {
	if own, has := m.(interface{ Gate() relay.Gate }); has {
		return own.Gate()
	}
	return process
}

// Folders are the live folders of a machine. [folders.Manager] has the contracts.
type Folders interface {
	Run(context.Context) error
	Problems() []adminwire.Problem
}

// Packets are the machine's devices, routes and packet rules. Package network has the contracts.
type Packets interface {
	// Open is [network.New], and [network.NewProber] for that network.
	Open(cfg network.Config, self string, changed func()) (PodNetwork, Prober, error)
	// DNSPort is [dnsserver.FreePort].
	DNSPort(at ...netip.Addr) uint16
	HoldPorts(ctx context.Context, ports []uint16) error
	ReleasePorts(context.Context) error
	Counts(family knftables.Family, set string) ([]nft.Count, error)
	CheckFirewall(ctx context.Context, pods netip.Prefix, ports ...string) network.Feature
}

// PodNetwork is a peer's end of the pod network. [network.Network] has the contracts.
type PodNetwork interface {
	Run(context.Context) error
	Ready() <-chan struct{}

	// Pods.
	node.Network
	Addresses() map[string][]netip.Addr
	PodAt(netip.Addr) string
	Unplug(uid string) error
	RouteResolver(uid string, pid int) (netip.Addr, error)
	DialFrom(ctx context.Context, uid, network string, to netip.AddrPort) (net.Conn, error)

	// Peers.
	routes.Network
	Own() []netip.Addr
	Remote(netip.Addr) bool
	ProxyAddress(pod netip.Addr) netip.Addr

	// Services.
	services.Rules
	DNSPort() uint16
	SetPublishing(ctx context.Context, publishing bool) error
	SetAnnouncer(*announce.Announcer)

	// Status.
	collect.Network
	netcheck.Network
	Masqueraded() []overlay.Peer
	PublishingErr() error
	StandInsErr() error
}

// Prober finds where the pod network is broken. [network.Prober] has the contracts.
type Prober interface {
	Run(context.Context) error
	abilities.Prober
	selfcheck.Prober
}

// Freezer stops the pods and the folders of a peer that is cut off, also when its daemon is dead. [fence.System] is one.
type Freezer interface {
	fence.Machine
	fence.Isolator
	FolderPause() (fence.FolderPause, error)
}
