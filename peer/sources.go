package peer

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/delivery/supervise"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/status"
)

// newSupervisor makes what follows Sources.
func newSupervisor(p *Peer) (*supervise.Supervisor, error) {
	client, err := corev1client.NewForConfig(configFor(p.api, "sources"))
	if err != nil {
		return nil, fmt.Errorf("make client for sources: %w", err)
	}
	server := fmt.Sprintf("https://127.0.0.1:%d", p.cfg.Ports.API)
	return supervise.New(supervise.Config{
		Self: p.id.Name(), Store: p.store, API: client.RESTClient(), Dir: filepath.Join(p.cfg.DataDir, "sources"),
		Program: p.cfg.Delivery, Remote: p.remote.Do, Log: p.log.With("component", "delivery"),
		Kubeconfig: func(name string, ttl time.Duration) ([]byte, error) {
			return p.id.Kubeconfig(server, name, []string{user.SystemPrivilegedGroup}, ttl)
		},
	}), nil
}

// unfollowedSources is asked on every peer, since the leader that it is about knows nothing of Sources.
func unfollowedSources(p *Peer) func() []admin.Problem {
	nodes := p.api.Informers().Core().V1().Nodes().Lister()
	return func() []admin.Problem {
		leader, err := nodes.Get(p.store.Leader())
		if err != nil || slices.Contains(leader.Status.DeclaredFeatures, node.SourcesFeature) {
			return nil
		}
		sources, _ := p.sources.Sources() // the leader reports what cannot be read
		return status.Unfollowed(leader.Name, len(sources))
	}
}
