package peer

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/allocation"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// Config is how a peer is set up, read and checked. All of it is needed, unless a field says
// otherwise.
type Config struct {
	Version, KubernetesVersion string

	Identity *identity.Identity
	DataDir  string
	Mended   []string // files that were damaged at this start, and were put back; may be empty
	// DockerHost is the path of the socket with Docker's API for root, in a directory of its own. Empty: there is none.
	DockerHost string
	// SecretsKeys has the keys that Secrets are encrypted with.
	SecretsKeys keyring.File
	Address     netip.Addr // at which the others reach this peer
	// Advertised is Address if the user has chosen it; else it is zero, and the address follows
	// the machine's.
	Advertised netip.Addr
	Seeds      []string // hosts that are asked where missed peers are; may be empty
	Ports      Ports

	EvictAfter   time.Duration             // how long pods stay on a peer that is gone
	Rebalance    time.Duration             // how long a peer is steady before it gets its share of the pods; 0: never
	CopyLimit    int64                     // bytes a second that go into copies of volumes; 0: no limit
	LoadBalancer []controller.AddressRange // of the LAN, for Services; may be empty
	SiteAddress  []netip.Addr              // at most one of each IP family; may be empty
	Pods         Pods
	DNS          dnsserver.Config // as far as it is set; so Ingress
	LANNames     bool             // the LAN is answered names
	Ingress      ingress.Config
	Backups      schedule.Settings
	Alerts       *notify.Settings     // nil: only those of the cluster
	OIDC         *authentication.OIDC // nil: no issuer
	Audit        *apiserver.Audit     // nil: no audit log

	// Machine is what the peer runs on. nil: this one, with Engine, Guard and Watchdog.
	Machine *Machine
	Engine  *podman.Runtime
	Storage node.Storage // Podman's
	// Program is the daemon's own file, which a signed bundle replaces. nil: none does.
	Program *selfupdate.Program
	// Settings lets the daemon follow the site's stored settings. nil: it ignores them.
	Settings *siteconfig.Daemon
	// Diagnosis is the daemon's settings, versions and log, for a report.
	Diagnosis func(context.Context) adminapi.Diagnosis
	// WireGuard is the command that carries packets where the kernel has no WireGuard.
	WireGuard []string
	// Guard is the command that kills pods when this peer is cut off, with a directory behind it.
	Guard []string
	// SettlePool is the command that shrinks a pool after the daemon was killed, with its directory behind it.
	SettlePool []string
	// Mount returns the path of the program that serves the files of a mounted volume.
	Mount func() (string, error)
	// Passkey is where cmd/passkey is. nil: passkeys are refused.
	Passkey func() (path string, err error)
	// Watchdog is the device that resets this machine if the guard fails too. "": there is none.
	Watchdog string
	// ManualFirewall leaves the forward chains of other firewalls to the administrator.
	ManualFirewall bool
	// Delivery returns the path of the program that follows Sources.
	Delivery func() (string, error)
	// MachineStops is asked when the peer is stopped: whether the machine stops with it. nil: it does not.
	MachineStops func() bool
	// EndPods is asked when the peer is stopped: whether its pods end first, and how long they may take. Stopped is then
	// told what becomes of its volumes, in the user's words. Both may be nil.
	EndPods func() (grace time.Duration, wanted bool)
	Stopped func(notice string)
	Log     *slog.Logger
}

// Defaults are the settings of a user who has chosen none, where these are not zero. A test holds the flags to them.
func Defaults() Config {
	return Config{
		Ports: Ports{
			API: cluster.DefaultPort, Gossip: cluster.DefaultGossipPort, WireGuard: 7820, Kubelet: 10250,
			Node: allocation.PortRange{First: 30000, Last: 32767},
		},
		EvictAfter: 5 * time.Second, Rebalance: 5 * time.Minute,
		Pods: Pods{
			Max: 110, Resources: node.Resources{Eviction: eviction.Settings{Transition: eviction.DefaultTransition}},
			Images: images.Policy{MaxPulls: 3, Low: 80, MinAge: 2 * time.Minute, CopyRate: 5 << 20, CheckEvery: 24 * time.Hour},
		},
		DNS:     dnsserver.Config{Domain: identity.DefaultSettings().Domain, LAN: dnsserver.LAN{Rate: 100}},
		Ingress: ingress.Config{HTTP: 80, HTTPS: 443, Timeout: time.Minute},
		Backups: schedule.Settings{Every: 24 * time.Hour, Keep: 7, Volumes: true},
	}
}

// Ports are those of this machine.
type Ports struct {
	API, Gossip, WireGuard uint16
	Kubelet                uint16 // 0: none
	Node                   allocation.PortRange
}

// Between are those at which the other peers reach this one, as "6443/tcp".
func (p Ports) Between(backend string) []string {
	all := []string{fmt.Sprintf("%d/tcp", p.API), fmt.Sprintf("%d/tcp", p.Gossip), fmt.Sprintf("%d/udp", p.Gossip)}
	return append(all, network.Ports(backend, p.WireGuard)...)
}

// Pods is what is set about the pods of this peer.
type Pods struct {
	LogsDir       string
	Labels        map[string]string // of the Node
	UnsafeSysctls []string
	Max           int64
	Resources     node.Resources
	Images        images.Policy
	Trial         func() ([]byte, error) // the program of the trial pod; nil: none is run
	DockerSocket  func() ([]byte, error) // see [node.Config]

	FileTools func() (*os.File, error) // see [node.Config]
}
