package peer

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/admin/backup/rehearsal"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/control/apiserver"
)

// Peer is one running peer.
type Peer struct {
	cfg     Config
	machine *Machine
	id      *identity.Identity
	log     *slog.Logger
	started time.Time

	rehearsal *rehearsal.Record // nil: this peer is of the site

	ground
	shared
	local
	outward

	serving atomic.Bool // all of it is made, and runs
	// These end a part out of turn; nil: it has not started.
	stopIngress, stopLease func()
}

// New composes the base parts and the API; it opens the peer port. What needs this
// peer's share of the pod network is made by [Peer.Run], which waits for it.
func New(cfg Config) (*Peer, error) {
	p := &Peer{cfg: cfg, machine: cfg.Machine, id: cfg.Identity, log: cfg.Log, started: time.Now()}
	if p.machine == nil {
		p.machine = linux(cfg)
	}
	if err := readRehearsal(p); err != nil {
		return nil, err
	}
	for _, compose := range []func() error{p.composeStore, p.composeGossip, p.composeAPI, p.composeShared} {
		if err := compose(); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// Bootstrap founds the cluster with this peer as its only one. It is called once, before the
// first Run of the first peer; a store that was in a cluster stays as it is.
func (p *Peer) Bootstrap() error { return p.store.Bootstrap() }

// clientFor returns a client of this peer's API for one of its parts, which the audit log names.
func clientFor(api *apiserver.Server, name string) (*kubernetes.Clientset, error) {
	client, err := kubernetes.NewForConfig(configFor(api, name))
	if err != nil {
		return nil, fmt.Errorf("make client for %s: %w", name, err)
	}
	return client, nil
}

func configFor(api *apiserver.Server, name string) *rest.Config {
	return api.ClientConfig("system:rookery-"+name, "system:masters")
}
