// Package request is the client's side of `rookery rebalance`: it reads what a plan is made of, hands the plan that the
// user has agreed to over to the leader, and follows it. Package rebalance plans and carries out.
package request

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/control/rebalance"
)

// leaderPatience is how long the leader may take to answer a request: enough for an election.
const leaderPatience = 30 * time.Second

// pollEvery is how often the state is read while pods move.
const pollEvery = 300 * time.Millisecond

// Request hands an agreed plan to the leader, and tells what becomes of it. It is used once, by one goroutine.
type Request struct {
	states typedcorev1.ConfigMapInterface
	say    func(line string)

	id             string
	begun          string // the last move that was told
	ended, skipped int    // how many results were told; how many of them were no moves
	failed         int
}

// New returns a request that tells its progress to say, a sentence at a time. Sentences may quote what pods or
// other peers have said, control characters included.
func New(client kubernetes.Interface, say func(line string)) *Request {
	return &Request{states: client.CoreV1().ConfigMaps(rebalance.StateNamespace), say: say}
}

// State reads the state of rebalancing.
func (r *Request) State(ctx context.Context) (rebalance.State, error) {
	_, state, err := r.read(ctx)
	return state, err
}

// read returns the state with its ConfigMap, which is nil if there is none.
func (r *Request) read(ctx context.Context) (*v1.ConfigMap, rebalance.State, error) {
	stored, err := r.states.Get(ctx, rebalance.StateName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, rebalance.State{}, nil
	}
	if err != nil {
		return nil, rebalance.State{}, fmt.Errorf("read the state of rebalancing: %w", err)
	}
	state, err := rebalance.ReadState(stored)
	return stored, state, err
}

// change writes the state by compare-and-set.
func (r *Request) change(ctx context.Context, edit func(*rebalance.State) error) error {
	for {
		stored, state, err := r.read(ctx)
		if err == nil {
			err = edit(&state)
		}
		switch {
		case err != nil:
			return err
		case stored == nil:
			_, err = r.states.Create(ctx, state.In(nil), metav1.CreateOptions{})
		default:
			_, err = r.states.Update(ctx, state.In(stored), metav1.UpdateOptions{})
		}
		if err == nil {
			return nil
		}
		if !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
			return fmt.Errorf("write the state of rebalancing: %w", err)
		}
	}
}

// Spread has the pods of a site that was restored on one node move to the others as they join. It had so many nodes.
func Spread(ctx context.Context, client kubernetes.Interface, node string, nodes int) error {
	return New(client, nil).change(ctx, func(s *rebalance.State) error {
		s.Restored = &rebalance.Restored{Node: node, Nodes: nodes}
		return nil
	})
}

// ErrBusy means that the leader is carrying out another plan.
var ErrBusy = errors.New("another `rookery rebalance` has begun meanwhile, so this plan is dropped: " +
	"run the command again to follow that one")

// Submit hands the moves to the leader, and does not wait for them.
func (r *Request) Submit(ctx context.Context, moves []rebalance.Move) error {
	r.id = rand.String(10)
	return r.change(ctx, func(s *rebalance.State) error {
		if s.Requested() {
			return ErrBusy
		}
		s.Request = &rebalance.Request{ID: r.id, Moves: moves}
		return nil
	})
}

// Run has the leader make the moves, and waits for them. If ctx ends, it calls the rest off.
func (r *Request) Run(ctx context.Context, moves []rebalance.Move) error {
	if err := r.Submit(ctx, moves); err != nil && ctx.Err() == nil { // if interrupted, it may have been written
		return err
	}
	return r.await(ctx)
}

// Join is Run for a request that another command has made.
func (r *Request) Join(ctx context.Context, state rebalance.State) error {
	if state.Request != nil {
		r.id = state.Request.ID
	}
	r.say("An earlier `rookery rebalance` is still under way. This one follows it; Ctrl-C cancels it.")
	return r.await(ctx)
}

func (r *Request) await(ctx context.Context) error {
	if err := r.follow(ctx); err != nil {
		return r.callOff(ctx, err)
	}
	return r.Result()
}

// Result sums up what [Request.Tell] has told. It is an error if a move has failed.
func (r *Request) Result() error {
	r.say(fmt.Sprintf("%d of %d pods have moved.", r.ended-r.skipped-r.failed, r.ended))
	if r.failed > 0 {
		return errors.New("not all pods could be moved: fix the errors above, and run `rookery rebalance` again")
	}
	return nil
}

// follow tells the progress until the request has ended. It sits out a change of leader.
func (r *Request) follow(ctx context.Context) error {
	for heard := time.Now(); ; {
		_, state, err := r.read(ctx)
		switch {
		case ctx.Err() != nil:
			return errors.New("interrupted")
		case err != nil:
		case state.Request == nil || state.Request.ID != r.id:
			return errors.New("the request is gone: somebody has deleted or replaced it")
		case !state.Request.Accepted:
			err = errors.New("the leader does not take up the request: see `rookery status`")
		default:
			heard = time.Now()
			if r.Tell(state); state.Requested() {
				break
			}
			if state.Request.Cancelled {
				return errors.New("another command has interrupted it")
			}
			return nil
		}
		if err != nil && time.Since(heard) > leaderPatience {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.New("interrupted")
		case <-time.After(pollEvery):
		}
	}
}

// Tell says what is new in a state, which must have a request.
func (r *Request) Tell(state rebalance.State) {
	say := func(m rebalance.Move, format string, args ...any) {
		r.say(fmt.Sprintf("Pod %s/%s ", m.Namespace, m.Pod) + fmt.Sprintf(format, args...))
	}
	for results := state.Request.Results; r.ended < len(results); r.ended++ {
		switch result := results[r.ended]; result.Outcome {
		case rebalance.Moved:
			say(result.Move, "has moved to %s.", result.To)
		case rebalance.Skipped:
			r.skipped++
			say(result.Move, "is left out: %s.", result.Why)
		default:
			r.failed++
			say(result.Move, "could not move to %s: %s.", result.To, result.Why)
		}
	}
	if a := state.Active; a != nil && string(a.UID) != r.begun {
		switch r.begun = string(a.UID); {
		case a.Undo:
			say(a.Move, "is taken back, and its replacement starts on %s.", a.To)
		case !a.Asked:
			say(a.Move, "is on its way to %s; the plan waits for that.", a.To)
		case len(a.Volumes) > 0:
			say(a.Move, "stops on %s, and starts on %s when its volumes are there.", a.From, a.To)
		case a.Stops != "":
			say(a.Move, "stops on %s, and starts on %s.", a.From, a.To)
		default:
			say(a.Move, "ends on %s when %s is Ready on %s.", a.From, a.Successor, a.To)
		}
	}
}

// Cancel calls off the moves that are left of the request with this ID. It returns the one that is under way, or nil.
func (r *Request) Cancel(ctx context.Context, id string) (active *rebalance.Active, _ error) {
	err := r.change(ctx, func(s *rebalance.State) error {
		if active = nil; s.Request != nil && s.Request.ID == id {
			s.Request.Cancelled, s.Request.Moves = true, nil
			if s.Active != nil && s.Active.Asked {
				active = s.Active
			}
		}
		return nil
	})
	return active, err
}

// callOff cancels the request, and returns cause with what becomes of it.
func (r *Request) callOff(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	a, err := r.Cancel(ctx, r.id)
	if err != nil {
		return fmt.Errorf("%w\nThe plan could not be cancelled, so the leader may go on with it; "+
			"`rookery rebalance` follows it again: %w", cause, err)
	}
	rest := "No further pod moves"
	if a != nil {
		rest += fmt.Sprintf(". Pod %s/%s stays on %s, unless it has stopped already: then it starts on %s",
			a.Namespace, a.Pod, a.From, a.To)
	}
	return fmt.Errorf("%w\n%s", cause, rest)
}
