package storage

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/move"
	"github.com/rundigitalplatform/rookery/volume/operation/promote"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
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
	if err := reply.Read(r, &body); err != nil {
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
		return nil, reply.BadRequest("name the peer that the volume is to move to")
	}
	spec := operation.MoveSpec{Namespace: r.PathValue("namespace"), Claim: r.PathValue("claim"), To: body.Peer}
	return s.submit(r, func() (operation.Operation, any, error) {
		plan, err := moveOf(spec, client).Plan(r.Context())
		return body.planned(spec.Operation(plan.Claims, s.cfg.Aliases()), plan, err)
	})
}

// planned is the result of a plan, for [Server.submit].
func (body placeRequest) planned(op operation.Operation, plan any, err error) (operation.Operation, any, error) {
	if err != nil {
		return op, nil, refused(err)
	} else if body.DryRun {
		return op, plan, nil
	}
	return op, nil, nil
}

func moveOf(spec operation.MoveSpec, client kubernetes.Interface) *move.Move {
	return &move.Move{API: client, Namespace: spec.Namespace, Claim: spec.Claim, To: spec.To}
}

func (s *Server) runMove(ctx context.Context, run *runner.Run, spec operation.MoveSpec) error {
	client, err := kubernetes.NewForConfig(s.configOf(run))
	if err != nil {
		return err
	}
	var watching sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer func() { cancel(); watching.Wait() }()
	watching.Go(func() {
		for backoff.Sleep(ctx, time.Second) {
			if all, err := s.cfg.Volumes.List(ctx); err == nil { // the move does not depend on these figures
				run.Progress(transferTo(all, run.Operation.Claims, spec.To))
			}
		}
	})
	m := moveOf(spec, client)
	m.Scrub = s.cfg.Scrub
	return executor.Execute(ctx, run, m.Steps())
}

// transferTo is how far the first of some claims is that is being sent to a peer; nil: none is.
func transferTo(all []inventory.Volume, of []string, peer string) *operation.Progress {
	for _, v := range all {
		i := slices.IndexFunc(v.Transfers, func(t inventory.Transfer) bool { return t.Peer == peer })
		if i >= 0 && slices.Contains(of, v.Claim) {
			return &operation.Progress{Label: v.Shown(), Bytes: v.Transfers[i].Sent, Total: v.Transfers[i].Total}
		}
	}
	return nil
}

func (s *Server) promote(r *http.Request) (any, error) {
	body, client, err := s.placing(r, authorizationv1.ResourceAttributes{Verb: "delete"})
	if err != nil {
		return nil, err
	}
	if !s.awaitLeader(r.Context()) { // else the plan may have the user turn off the only machine that works
		return nil, refused(errors.New("this peer has no quorum, and no volume fails over without one: ask another peer, " +
			"or restore the quorum as `rookery status` says"))
	}
	namespace, claim := r.PathValue("namespace"), r.PathValue("claim")
	return s.submit(r, func() (operation.Operation, any, error) {
		plan, err := promote.Promoter{API: client, Peers: s.peers()}.Plan(r.Context(), namespace, claim, body.Peer)
		op := operation.New(operation.Promote, "Promote a copy of "+s.cfg.Aliases().Name(namespace+"/"+claim), plan)
		for _, v := range plan.Volumes {
			op.Claims = append(op.Claims, v.Claim)
		}
		if op.Urgent = true; err != nil {
			op.Claims = []string{namespace + "/" + claim}
		}
		return body.planned(op, plan, err)
	})
}

// awaitLeader tells whether this peer has a leader, within the time of an election.
func (s *Server) awaitLeader(ctx context.Context) bool {
	const election = 5 * time.Second
	for began := time.Now(); s.cfg.Leader != nil && s.cfg.Leader() == ""; {
		if time.Since(began) > election || !backoff.Sleep(ctx, election/50) {
			return false
		}
	}
	return true
}

func (s *Server) runPromote(ctx context.Context, run *runner.Run, plan promote.Plan) error {
	client, err := kubernetes.NewForConfig(s.configOf(run))
	if err != nil {
		return err
	}
	return executor.Execute(ctx, run, promote.Promoter{API: client}.Steps(plan))
}
