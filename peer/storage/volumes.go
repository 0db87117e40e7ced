package storage

import (
	"context"
	"fmt"
	"net/http"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/peer/caller"
	"github.com/rundigitalplatform/rookery/volume/move"
	"github.com/rundigitalplatform/rookery/volume/promote"
)

// placeRequest is the body of a move or a promotion.
type placeRequest struct {
	Peer   string `json:"peer"`
	DryRun bool   `json:"dryRun"`
}

// placing reads a request that changes where a volume is. Its rights are checked first, so that it does not fail for
// lack of one when half of it is done.
func (s *Server) placing(r *http.Request, pods authorizationv1.ResourceAttributes) (
	body placeRequest, _ kubernetes.Interface, _ error) {
	pods.Namespace, pods.Resource = r.PathValue("namespace"), "pods"
	for _, right := range []authorizationv1.ResourceAttributes{{Verb: "patch", Resource: "persistentvolumes"}, pods} {
		if err := s.cfg.Caller.Allowed(r, right); err != nil {
			return body, nil, err
		}
	}
	if err := caller.Read(r, &body); err != nil {
		return body, nil, err
	}
	client, err := s.client(r)
	return body, client, err
}

func (s *Server) move(r *http.Request) (any, error) {
	body, client, err := s.placing(r, authorizationv1.ResourceAttributes{Verb: "create", Subresource: "eviction"})
	if err != nil {
		return nil, err
	}
	if body.Peer == "" {
		return nil, caller.BadRequest("name the peer that the volume is to move to")
	}
	m := &move.Move{API: client, Namespace: r.PathValue("namespace"), Claim: r.PathValue("claim"), To: body.Peer}
	plan, err := m.Plan(r.Context())
	if err != nil {
		return nil, refused(err)
	}
	if body.DryRun {
		return plan, nil
	}
	j := job{title: fmt.Sprintf("Move %s/%s to %s", m.Namespace, m.Claim, m.To)}
	for _, claim := range plan.Claims {
		j.claims = append(j.claims, m.Namespace+"/"+claim)
	}
	j.run = func(ctx context.Context, t *task) error {
		m.Out = t
		return m.Run(ctx)
	}
	return s.tasks.start(caller.User(r), j)
}

func (s *Server) promote(r *http.Request) (any, error) {
	body, client, err := s.placing(r, authorizationv1.ResourceAttributes{Verb: "delete"})
	if err != nil {
		return nil, err
	}
	namespace, claim := r.PathValue("namespace"), r.PathValue("claim")
	promoter := promote.Promoter{API: client, Peers: s.peers()}
	plan, err := promoter.Plan(r.Context(), namespace, claim, body.Peer)
	if err != nil {
		return nil, refused(err)
	}
	if body.DryRun {
		return plan, nil
	}
	j := job{title: fmt.Sprintf("Promote a copy of %s/%s", namespace, claim)}
	for _, v := range plan.Volumes {
		j.claims = append(j.claims, v.Claim)
	}
	j.run = func(ctx context.Context, t *task) error {
		promoter.Out = t
		return promoter.Run(ctx, plan)
	}
	return s.tasks.start(caller.User(r), j)
}
