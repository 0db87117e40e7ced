package peer

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
	"github.com/rundigitalplatform/rookery/apps/delivery/supervise"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
	"github.com/rundigitalplatform/rookery/peer/routes/errands"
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
		Suspended: p.rehearsal.Refusal("follows no Source"),
		Kubeconfig: func(name string, ttl time.Duration) ([]byte, error) {
			return p.id.Kubeconfig(server, name, []string{user.SystemPrivilegedGroup}, ttl)
		},
	}), nil
}

// newErrands makes the routes whose work the program of Sources does.
func newErrands(p *Peer, as *caller.Caller) *errands.Routes {
	server, dir := fmt.Sprintf("https://127.0.0.1:%d", p.cfg.Ports.API), filepath.Join(p.cfg.DataDir, "errands")
	return errands.New(errands.Config{
		As: as, Do: p.remote.Do, DataDir: p.cfg.DataDir, Log: p.log.With("component", "delivery"),
		Run: func(ctx context.Context, e errand.Errand, api http.Handler) (errand.Outcome, error) {
			return p.sources.Errand(ctx, dir, e, api)
		},
		Kubeconfig: func(name string, ttl time.Duration) ([]byte, error) {
			return p.id.Kubeconfig(server, name, []string{user.SystemPrivilegedGroup}, ttl)
		},
	})
}
