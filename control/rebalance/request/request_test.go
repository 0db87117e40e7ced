package request

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/control/rebalance"
)

func TestProgressIsToldOnce(t *testing.T) {
	var said []string
	r := &Request{say: func(line string) { said = append(said, line) }}
	state := rebalance.State{Request: &rebalance.Request{Results: []rebalance.Result{
		{Move: rebalance.Move{Namespace: "shop", Pod: "web", To: "h3"}, Outcome: rebalance.Failed, Why: "no room"},
	}}}
	r.Tell(state)
	r.Tell(state)
	if want := []string{"Pod shop/web could not move to h3: no room."}; !slices.Equal(said, want) || r.failed != 1 {
		t.Errorf("told %q with %d failures, want %q", said, r.failed, want)
	}
}

func TestARequestThatNoLeaderTakesUpIsCalledOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(fake.NewSimpleClientset(), func(string) {})
		err := r.Run(t.Context(), []rebalance.Move{{Namespace: "shop", Pod: "web", From: "h1", To: "h3"}})
		if err == nil || !strings.Contains(err.Error(), "the leader does not take up the request") {
			t.Errorf("got %v", err)
		}
		if state, err := r.State(context.Background()); err != nil || state.Requested() || !state.Request.Cancelled {
			t.Errorf("afterwards the state is %+v, %v", state, err)
		}
	})
}
