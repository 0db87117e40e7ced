// Package selfcheck asks the parts of a running peer what they cannot do, and says that as problems, each with its
// cure: loops that fail, ports that are taken, the disk, the trial pod, paths and firewalls.
package selfcheck

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/network/services"
	"github.com/rundigitalplatform/rookery/node/trial"
	"github.com/rundigitalplatform/rookery/runtime"
)

// firewallEvery is how often other programs' rules are read when nobody asks and nothing was wrong with them: that
// starts a program.
const firewallEvery = 5 * time.Minute

// Agent runs the pods. The node's agent is one.
type Agent interface {
	Damage() []runtime.Damage
	Tried() trial.Result
}

// Keys are those of Secrets. The keyring has them.
type Keys interface {
	Missing() string
	Unreadable() error
	Path() string
}

// Prober knows what keeps pods' packets from passing. [network.Prober] is one.
type Prober interface {
	Fault() error
	Cure() string
	Firewalled(context.Context) (what, cure string)
	Overlaps() (what, cure string)
	LosesLarge(peer string) bool
}

// Ports tell which of theirs somebody else has.
type Ports struct {
	DNS     func() []dnsserver.Unserved
	Ingress func() []ingress.Fault
	Kubelet func() *adminwire.Problem
	// Published may be nil.
	Published func() []services.Unserved
	// Masqueraded are the peers whose pods do not see the clients of published ports, and PublishedOn the Services
	// that have pods on one. Both may be nil.
	Masqueraded func() []overlay.Peer
	PublishedOn func(peer string) []string
	// ListeningOn are the services on such a peer's own network, whose clients are refused instead. It may be nil.
	ListeningOn func(peer string) []string
}

// Config is the parts that are asked; all of it is required.
type Config struct {
	Self, DataDir string
	Settings      identity.Settings
	Leader        func() string // "": there is none
	Member        func(name string) (cluster.Member, bool)
	Strays        func() []cluster.Stray
	Clones        func() []netip.Addr // nil: there are none
	Loops         Loops
	Ports         Ports
	Agent         Agent
	Keys          Keys
	Pods          corelisters.PodLister
	AuthFailures  func() []ingress.AuthFailure
	Unenforced    func() runtime.Unenforced
	// ShutdownDelay is how long logind delays a shutdown at most. It is nil, or returns zero, without logind.
	ShutdownDelay func() time.Duration
	// StandIns is why no other peer answers DNS for this one; nil: they do.
	StandIns func() error
	Paths    func(ctx context.Context, look bool) []network.Path
	// Upstreams are the faults of the DNS servers for outside names; nil: there are none.
	Upstreams func() []dnsserver.UpstreamFault
	// Conflicts are the addresses on the LAN that another machine answers for; nil: there are no such addresses.
	Conflicts func() []announce.Conflict
	// Prober knows whether this peer forwards pods' packets; nil: it does.
	Prober Prober
	// DataDirAtRest looks at the disk of the data directory; nil: [check.DataDirAtRest].
	DataDirAtRest func(dir string) check.Finding
	// Firewall reads other programs' rules for one of the pod networks.
	Firewall func(ctx context.Context, pods netip.Prefix) network.Feature
	Backups  func() []schedule.Problem
	// More are the parts that word their problems themselves.
	More []func() []adminwire.Problem
}

// Checker asks the parts. Its methods may be called concurrently.
type Checker struct {
	cfg Config

	mu   sync.Mutex
	open time.Time // when no firewall was in the way; zero: one was
}

// New returns a checker that has not looked yet.
func New(cfg Config) *Checker {
	if cfg.DataDirAtRest == nil {
		cfg.DataDirAtRest = check.DataDirAtRest
	}
	if cfg.Prober == (*network.Prober)(nil) {
		cfg.Prober = nil
	}
	return &Checker{cfg: cfg}
}

// Problems are those that the parts know themselves. thorough: a person waits, and nothing old will do.
func (c *Checker) Problems(ctx context.Context, thorough bool) []adminwire.Problem {
	all := slices.Concat(c.loops(), c.ports(), c.published(), c.signIns(), c.disks(), c.unenforced(), c.trial(), c.paths(ctx),
		c.conflicts(), c.forwarding(ctx), c.firewall(ctx, thorough), c.strays(), c.clones(), c.keys(), c.backups(),
		c.masqueraded(), c.overlaps(), c.standIns(), c.upstreams(), c.shutdownDelay())
	for _, more := range c.cfg.More {
		all = append(all, more()...)
	}
	return all
}

func (c *Checker) problem(part, severity, what, do string) adminwire.Problem {
	return adminwire.OnPeer(c.cfg.Self, part, severity, what, do)
}

// strays are machines that run as peers, and are none.
func (c *Checker) strays() (all []adminwire.Problem) {
	if c.cfg.Leader() == "" { // this peer may lack the record of one that has joined
		return nil
	}
	for _, s := range c.cfg.Strays() {
		all = append(all, adminwire.Problem{
			ID: "stray/" + s.Address.String(), Severity: adminwire.Critical,
			What: fmt.Sprintf("the machine %s still runs as the peer %s, which was removed, or lost before a restore: "+
				"its pods may run twice, with their own data", s.Address, s.Name),
			Do: fmt.Sprintf("stop rookery on %s, save what you need of its volumes, and run `rookery reset` there; "+
				"then it can join again", s.Address),
		})
	}
	return all
}

// clones are machines that have tried to run as this peer.
func (c *Checker) clones() (all []adminwire.Problem) {
	if c.cfg.Clones == nil {
		return nil
	}
	for _, at := range c.cfg.Clones() {
		all = append(all, adminwire.Problem{
			ID: "clone/" + at.String(), Severity: adminwire.Warning,
			What: fmt.Sprintf("the machine %s is a clone of the peer %s, with the same keys: it runs no pods", at, c.cfg.Self),
			Do:   fmt.Sprintf("stop rookery on %s, and run `rookery reset` there; then it can join under another name", at),
		})
	}
	return all
}

// keys says that Secrets cannot be read here.
func (c *Checker) keys() []adminwire.Problem {
	name := c.cfg.Keys.Missing()
	if name == "" {
		return nil
	}
	if err := c.cfg.Keys.Unreadable(); err != nil {
		name += fmt.Sprintf(" (%v)", err)
	}
	return []adminwire.Problem{{
		ID: adminwire.PeerID(c.cfg.Self, "keys"), Severity: adminwire.Critical,
		What: fmt.Sprintf("Secrets cannot be read on %s: it does not have their key %s", c.cfg.Self, name),
		Do: fmt.Sprintf("start or reconnect another peer, which has it; "+
			"or copy your saved keys to %s, and restart rookery there", c.cfg.Keys.Path()),
	}}
}

func (c *Checker) backups() (all []adminwire.Problem) {
	for _, p := range c.cfg.Backups() {
		problem := adminwire.Problem{ID: p.ID, What: p.What, Do: p.Do, Patience: p.Patience}
		if p.Hidden {
			problem.Early = adminwire.Hidden
		}
		if p.Critical {
			problem.Severity = adminwire.Critical
		}
		all = append(all, problem)
	}
	return all
}

func (c *Checker) disks() (all []adminwire.Problem) {
	self, _ := c.cfg.Member(c.cfg.Self)
	if f := c.cfg.DataDirAtRest(c.cfg.DataDir); f.Level != check.OK && !self.Full { // else every peer sees it
		all = append(all, c.problem("disk", adminwire.Critical, f.What+": "+f.Found, f.Cure))
	}
	for i, d := range c.cfg.Agent.Damage() {
		all = append(all, c.problem(fmt.Sprint("storage/", i), adminwire.Warning,
			"Podman's storage was damaged: "+d.What+"; "+d.Done, d.Cure))
	}
	return all
}

// trial has what the trial pod could not do.
func (c *Checker) trial() (all []adminwire.Problem) {
	for _, step := range c.cfg.Agent.Tried().Failed() {
		problem := c.problem("trial/"+step.Name, adminwire.Warning, step.Found,
			step.Cure+"; then try again there: `rookery check --pod`")
		if step.Fatal {
			problem.Severity, problem.What = adminwire.Critical, problem.What+". It takes no new pods"
		}
		all = append(all, problem)
	}
	return all
}

// unenforced are the limits that this machine's kernel lacks.
func (c *Checker) unenforced() []adminwire.Problem {
	u := c.cfg.Unenforced()
	if u == (runtime.Unenforced{}) {
		return nil
	}
	pods, _ := c.cfg.Pods.List(labels.Everything()) // a cache has no errors
	return status.Unenforced(c.cfg.Self, u, check.Controllers(u), pods)
}
