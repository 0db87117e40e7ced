package consoleapi

import (
	"errors"
	"net/http"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/control/rebalance/request"
)

// rebalancing is what `rookery rebalance --dry-run -o json` prints, and the last request.
type rebalancing struct {
	// Running: the request has moves left. There is no plan then.
	Running  bool               `json:"running"`
	Moves    []rebalance.Move   `json:"moves"`
	Stays    []rebalance.Stay   `json:"stays,omitempty"`
	Active   *rebalance.Active  `json:"active,omitempty"`
	Request  *rebalance.Request `json:"request,omitempty"`
	Failures []rebalance.Result `json:"failures,omitempty"`
}

func showRebalance(r *http.Request, client kubernetes.Interface) (any, error) {
	return planRebalance(r, client)
}

func planRebalance(r *http.Request, client kubernetes.Interface) (rebalancing, error) {
	state, err := request.New(client, nil).State(r.Context())
	now := rebalancing{
		Running: state.Requested(), Moves: []rebalance.Move{},
		Active: state.Active, Request: state.Request, Failures: state.Failures,
	}
	if err != nil || now.Running {
		return now, err
	}
	facts, err := request.Facts(r.Context(), client)
	if err != nil {
		return now, err
	}
	moves, stays := rebalance.Plan(facts, state)
	now.Moves, now.Stays = append(now.Moves, moves...), stays
	return now, nil
}

// agreed is a move that the user has seen.
type agreed struct {
	UID types.UID `json:"uid"`
	To  string    `json:"to"`
}

// beginRebalance plans again, and hands the plan over if it is still the one that the user has agreed to.
func beginRebalance(r *http.Request, client kubernetes.Interface) (any, error) {
	var body struct {
		Moves []agreed `json:"moves"`
	}
	if err := reply.Read(r, &body); err != nil {
		return nil, err
	}
	if len(body.Moves) == 0 {
		return nil, reply.BadRequest("the request names no moves: send the uid and the target of each one of the plan")
	}
	busy := reply.Errorf(http.StatusConflict, "pods are being rebalanced already: wait for that, or cancel it")
	now, err := planRebalance(r, client)
	switch {
	case err != nil:
		return nil, err
	case now.Running:
		return nil, busy
	case !slices.EqualFunc(now.Moves, body.Moves, func(m rebalance.Move, a agreed) bool { return a == agreed{m.UID, m.To} }):
		return nil, reply.Errorf(http.StatusConflict, "the plan has changed meanwhile, and no pod moves: look at the new one")
	}
	if err = request.New(client, nil).Submit(r.Context(), now.Moves); errors.Is(err, request.ErrBusy) {
		err = busy
	}
	return struct{}{}, err
}

func cancelRebalance(r *http.Request, client kubernetes.Interface) (any, error) {
	moves, id := request.New(client, nil), r.PathValue("id")
	state, err := moves.State(r.Context())
	if err != nil {
		return nil, err
	}
	if !state.Requested() || state.Request == nil || state.Request.ID != id {
		return nil, reply.Errorf(http.StatusConflict, "this plan has ended already, so there is nothing to cancel")
	}
	_, err = moves.Cancel(r.Context(), id)
	return struct{}{}, err
}
