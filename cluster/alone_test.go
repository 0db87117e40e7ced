package cluster

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
)

// A copy of a cluster has removed the peers of the original, and must not tell them so: they would end for good.
func TestAPortThatIsAloneAnswersNoPeer(t *testing.T) {
	copied := identitytest.New(t, "a")
	for _, removed := range []bool{true, false} {
		a := startPort(t, copied, PortConfig{Alone: true, Allowed: func(_, _ string) bool { return !removed }})
		b := startPort(t, identitytest.Join(t, copied, "b"), PortConfig{
			Recorded: func(_, _ string) bool { return true }, Resolve: func(string) []string { return []string{a.Addr().String()} },
		})
		if answer, err := b.askReach(t.Context(), "a", reachQuestion{}); err == nil {
			t.Errorf("a peer (removed: %t) gets the answer %+v", removed, answer)
		}
	}
}

func TestJoinIsRefused(t *testing.T) {
	s := newSite(t)
	port := startPort(t, s.id, PortConfig{Alone: true})
	mux := http.NewServeMux()
	mux.Handle(JoinPath, &JoinHandler{
		Identity: s.id, Registry: s.registry, Tokens: s.tokens, Log: testLog(t), Refusal: errors.New("this is a rehearsal"),
	})
	serveAPI(t, port, mux)
	_, err := Join(t.Context(), port.Addr().String(), s.token(t), JoinOptions{Dir: t.TempDir(), Name: "two", Version: "v0"})
	if _, unknown := s.registry.Peer("two"); err == nil || !strings.Contains(err.Error(), "a rehearsal") || !errors.Is(unknown, ErrNoPeer) {
		t.Errorf("the join ends with %v, and its record with %v", err, unknown)
	}
}
