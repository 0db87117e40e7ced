package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/fence"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
)

// leasePath is where the leader renews a peer's lease.
const leasePath = "/rookery/v1/lease"

// once lets pods that must not run twice run while this peer has a lease. It is node.Once.
type once struct {
	peer *Peer
	*fence.Lease

	mu     sync.Mutex
	leader string       // that client asks
	client *http.Client // nil: none was asked yet
}

func (p *Peer) newOnce() *once {
	o := &once{peer: p}
	o.Lease = fence.New(fence.Config{
		Renew: func(ctx context.Context) error {
			if err := p.volumes.copier.Leasable(ctx); err != nil {
				return err
			}
			return p.renewLease(ctx)
		},
		Sync: func(ctx context.Context) error { return p.store.Sync(ctx) }, Pods: o.pods,
		Changed: func() {
			p.agent.OnceChanged()
			p.volumes.copier.Changed()
		},
		Machine: fence.System{Guard: p.cfg.Guard, Dir: fence.Dir(p.cfg.DataDir)}, Log: p.log.With("component", "fence"),
	})
	return o
}

// Applies implements node.Once. Nothing runs twice in a cluster of one peer.
func (o *once) Applies(pod *v1.Pod) bool {
	core := o.peer.api.Informers().Core().V1()
	claims, volumes := core.PersistentVolumeClaims().Lister(), core.PersistentVolumes().Lister()
	if !volume.RunsOnce(pod, claims, volumes) {
		return false
	}
	// With a third peer the lease is needed before the volumes say so, for that may be written unheard.
	records, err := o.peer.registry.Peers()
	return err != nil || len(records) > 2 || len(records) == 2 && !volume.Pinned(pod, claims, volumes)
}

// Covers implements node.Once.
func (o *once) Covers(s *runtime.Sandbox) bool {
	group, err := o.peer.cfg.Engine.Group(s)
	if err != nil {
		return !s.Running // there is nothing to kill
	}
	return o.Guards(group)
}

// lost tells whether there are pods here that may not run now.
func (o *once) lost() bool {
	_, held := o.Held()
	_, any, _ := o.peer.agent.RunningOnce()
	return any && !held
}

// unleased implements copies.Config.
func (o *once) unleased() bool {
	sandboxes, _, known := o.peer.agent.RunningOnce()
	_, held := o.Held()
	return !known || slices.ContainsFunc(sandboxes, func(s *runtime.Sandbox) bool { return s.Running && (!held || !o.Covers(s)) })
}

func (o *once) pods() fence.Pods {
	sandboxes, any, known := o.peer.agent.RunningOnce()
	out := fence.Pods{Known: known, Any: any}
	for _, s := range sandboxes {
		group, err := o.peer.cfg.Engine.Group(s)
		if err != nil {
			if s.Running {
				o.peer.log.Warn("a pod would not be stopped if this peer was cut off, and is not started", "sandbox", s.Name, "err", err)
			}
			continue
		}
		out.Groups = append(out.Groups, group)
	}
	return out
}

// renewLease has the leader renew this peer's lease.
func (p *Peer) renewLease(ctx context.Context) error {
	switch leader := p.store.Leader(); leader {
	case "":
		return errors.New("there is no leader")
	case p.id.Name():
		return p.grantLease(ctx, leader)
	default:
		return p.askForLease(ctx, leader)
	}
}

// leaseClient keeps its connection to a leader: a new one every other second would be most of what a lease costs.
func (p *Peer) leaseClient(leader string) *http.Client {
	o := p.once
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.leader != leader {
		if o.client != nil {
			o.client.CloseIdleConnections()
		}
		transport := p.transport(leader)
		transport.DisableKeepAlives, transport.IdleConnTimeout = false, fence.Time
		o.leader, o.client = leader, &http.Client{Transport: transport}
	}
	return o.client
}

func (p *Peer) askForLease(ctx context.Context, leader string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+leader+leasePath, nil) // dialled by the name
	if err != nil {
		return err
	}
	resp, err := p.leaseClient(leader).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusNotFound: // an earlier version, which replaces no such pods
		return nil
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	return errors.Join(fmt.Errorf("%s answered %s: %s", leader, resp.Status, text), err)
}

// grantLease renews a peer's lease, if this one leads.
func (p *Peer) grantLease(ctx context.Context, name string) error {
	grants := p.grants.Load()
	if grants == nil {
		return errors.New("this peer does not lead")
	}
	return grants.Renew(ctx, name)
}

// leases answers the other peers.
func (p *Peer) leases(w http.ResponseWriter, r *http.Request) {
	name, err := p.verifyPeer(r.TLS)
	if err != nil {
		http.Error(w, "only peers of this cluster have leases: "+err.Error(), http.StatusForbidden)
		return
	}
	if r.Method == http.MethodGet && r.URL.Query().Has("term") {
		p.answerQuiet(w, r)
		return
	}
	if r.Method != http.MethodPost {
		http.Error(w, "use POST", http.StatusMethodNotAllowed)
		return
	}
	if err := p.grantLease(r.Context(), name); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
