// Package collect gathers the facts that package status judges, from the parts of a running peer: for `rookery status`,
// and for package monitor, which follows the problems over time. Nothing here needs a quorum, and each question that
// may hang has a time limit.
package collect

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/admin/status/monitor"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Store is the cluster's state. [raftstore.Replicated] is one.
type Store interface {
	Status() raftstore.Status
	Sync(ctx context.Context) error
	Revision() int64
	Digest(at int64) (string, int64, error)
}

// Roster lists the peers. Package roster has one.
type Roster interface {
	Info() []adminapi.PeerInfo
	Others(silent []string) map[string]status.Other
}

// Gossip says who lives. [cluster.Members] is one.
type Gossip interface {
	Snapshot() []cluster.Member
	Member(name string) (cluster.Member, bool)
}

// Network is the pod network. [network.Network] is one.
type Network interface {
	Backend() string
	Silent() ([]string, error) // not called: see [Parts.Unreached]
	Paths(ctx context.Context, look bool) []network.Path
}

// Agent runs the pods. The node's agent is one.
type Agent interface {
	Engine() error
	EngineInfo() runtime.Info
	Hanging() map[string]error
	LacksImage(pod *corev1.Pod) string
}

// Objects are those of the API. Package declared reads them.
type Objects interface {
	Read(ctx context.Context, revision int64) (status.Objects, error)
	Events(ctx context.Context, obj metav1.Object) []corev1.Event
}

// Daemon is what does not change while it runs.
type Daemon struct {
	Name, Version string
	Started       time.Time
	Settings      identity.Settings
	Advertised    netip.Addr // zero: the address follows the machine's
	Ports         status.Ports
	Mended        []string // files that were put back at this start
}

// Parts are single questions to the other parts of the peer.
type Parts struct {
	// SiteAddresses are the site's, with their holders; it may be nil.
	SiteAddresses func() []adminapi.SiteAddress
	// LoadBalancer are the addresses for Services, and LAN is this peer's report on all of them; both may be nil.
	LoadBalancer []controller.AddressRange
	LAN          func() *sitewire.Report

	Alive      func(peer string) bool
	Backend    func() string               // that the cluster wants
	Ping       func(context.Context) error // of Podman
	Fenced     func() bool
	FencedPod  func(namespace, name string) bool // nil: none is
	NeedsLease func(*corev1.Pod) bool            // nil: no pod does
	// UnreadyPod is what this peer knows of a pod of its own that is not Ready, whatever the API says. It may be nil.
	UnreadyPod func(types.UID) (actual corev1.PodStatus, unready bool)
	Unrouted   func() string
	Unreached  func() []string // by the probes of the pod network; nil: none
	Refusals   func() apiserver.Refusals
	Faults     func() []ingress.Fault
	Served     func() map[string]*x509.Certificate
	// FullLeader is that of [monitor.Report]; nil: it never is.
	FullLeader func() bool
	// BacksUpVolumes is that of [status.Objects].
	BacksUpVolumes func() bool
	Volumes        func(context.Context) []adminwire.Problem
	SelfChecks     func(ctx context.Context, thorough bool) []adminwire.Problem
}

// Config is where the facts come from; all of it is required.
type Config struct {
	Daemon    Daemon
	Store     Store
	Roster    Roster
	Gossip    Gossip
	Network   Network
	Agent     Agent
	Objects   Objects
	Informers informers.SharedInformerFactory
	Parts     Parts
	Log       *slog.Logger
}

// Collector gathers facts. Its methods may be called concurrently.
type Collector struct {
	cfg      Config
	digested atomic.Pointer[monitor.Digest] // the last one

	mu      sync.Mutex
	working status.LastWorking
}

// New returns the collector of this peer.
func New(cfg Config) *Collector { return &Collector{cfg: cfg} }
