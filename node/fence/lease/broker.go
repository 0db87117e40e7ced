// Package lease runs the fencing leases of package fence in a cluster. A [Broker] is the protocol between peers: it
// asks the leader for this peer's lease, grants leases while this peer leads, and tells a new leader when it last
// helped an earlier one. A [Holder] says which pods need the lease.
package lease

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Path is where the leader renews a peer's lease, and where a new leader asks the voters.
const Path = "/rookery/v1/lease"

// Raft says who leads. [raftstore.Replicated] is one.
type Raft interface {
	Leader() string
	Status() raftstore.Status
	Sync(ctx context.Context) error
}

// Remote is the way to and from other peers.
type Remote interface {
	// Transport is a new one, which dials a peer by its name.
	Transport(peer string) *http.Transport
	// Verify names the peer on the other side of a connection. A witness is an error.
	Verify(*tls.ConnectionState) (string, error)
}

// BrokerConfig is what a [Broker] needs; all but Restarts is required.
type BrokerConfig struct {
	Self     string
	Raft     Raft
	Remote   Remote
	Contacts *fence.Contacts
	Restarts *Restarts
	// Ready is an error while the peer starts.
	Ready func() error
}

// Broker is both ends of [Path]. Its methods may be called concurrently.
type Broker struct {
	cfg    BrokerConfig
	grants atomic.Pointer[fence.Grants] // of this peer's term; nil: it does not lead

	mu     sync.Mutex
	leader string       // that client asks
	client *http.Client // nil: none was asked yet
}

// NewBroker returns the broker of a peer that does not lead.
func NewBroker(cfg BrokerConfig) *Broker { return &Broker{cfg: cfg} }

// BeginTerm has this peer grant leases until end is called. ctx ends with the term.
func (b *Broker) BeginTerm(ctx context.Context) (grants *fence.Grants, end func()) {
	confirm := func(asked context.Context) error { return b.cfg.Raft.Sync(raftstore.InTermOf(ctx, asked)) }
	grants = fence.NewGrants(confirm, time.Now)
	if b.cfg.Restarts != nil {
		grants.Restarting = b.cfg.Restarts.long
	}
	b.grants.Store(grants)
	return grants, func() { b.grants.CompareAndSwap(grants, nil) }
}

// Renew has the leader renew this peer's lease.
func (b *Broker) Renew(ctx context.Context) error {
	switch leader := b.cfg.Raft.Leader(); leader {
	case "":
		return errors.New("there is no leader")
	case b.cfg.Self:
		return b.grant(ctx, leader)
	default:
		return b.ask(ctx, leader)
	}
}

// clientOf keeps its connection to a leader: a new one every other second would be most of what a lease costs.
func (b *Broker) clientOf(leader string) *http.Client {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leader != leader {
		if b.client != nil {
			b.client.CloseIdleConnections()
		}
		transport := b.cfg.Remote.Transport(leader)
		transport.DisableKeepAlives, transport.IdleConnTimeout = false, fence.Time
		b.leader, b.client = leader, &http.Client{Transport: transport}
	}
	return b.client
}

func (b *Broker) ask(ctx context.Context, leader string) error {
	resp, err := peerhttp.At("https://"+leader, b.clientOf(leader)).Open(ctx, http.MethodPost, Path, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return fmt.Errorf("%s answered %s, which grants no lease", leader, resp.Status)
	}
	return nil
}

// grant renews a peer's lease, if this one leads.
func (b *Broker) grant(ctx context.Context, name string) error {
	grants := b.grants.Load()
	if grants == nil {
		return errors.New("this peer does not lead")
	}
	return grants.Renew(ctx, name)
}

// Replaceable tells whether the other voters are a quorum, and so can replace this peer's pods.
func (b *Broker) Replaceable() bool {
	voters := b.cfg.Raft.Status().Voters
	return len(voters) > 2 || !slices.Contains(voters, b.cfg.Self)
}

// ServeHTTP answers the other peers.
func (b *Broker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, err := b.cfg.Remote.Verify(r.TLS)
	if err != nil {
		http.Error(w, "only peers of this cluster have leases: "+err.Error(), http.StatusForbidden)
		return
	}
	if r.Method == http.MethodGet && r.URL.Query().Has("term") {
		b.answerQuiet(w, r)
		return
	}
	if r.Method != http.MethodPost {
		http.Error(w, "use POST", http.StatusMethodNotAllowed)
		return
	}
	if err := b.grant(r.Context(), name); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
