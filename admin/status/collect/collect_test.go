package collect

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/informers"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/runtime"
)

// stuck is a peer on which all hangs that can: the store, Podman, the network.
type stuck struct {
	Agent
	end <-chan struct{}
}

func hang(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }

func (stuck) Status() raftstore.Status                   { return raftstore.Status{Missing: []string{"h2", "h3"}} }
func (stuck) Sync(ctx context.Context) error             { return hang(ctx) }
func (stuck) Revision() int64                            { return 7 }
func (stuck) Digest(int64) (string, int64, error)        { return "digest", 7, nil }
func (stuck) Info() []adminapi.PeerInfo                  { return nil }
func (stuck) Others([]string) map[string]status.Other    { return nil }
func (stuck) Backend() string                            { return "vxlan" }
func (s stuck) Silent() ([]string, error)                { <-s.end; return nil, nil }
func (stuck) Paths(context.Context, bool) []network.Path { return nil }
func (stuck) Engine() error                              { return errors.New("no answer") }
func (stuck) EngineInfo() runtime.Info                   { return runtime.Info{} }
func (stuck) Hanging() map[string]error                  { return nil }

type judge struct{}

func (judge) Status(context.Context) (problems, remarks []adminwire.Problem) {
	return []adminwire.Problem{{ID: "judged"}}, nil
}

func newStuck(t *testing.T) *Collector {
	s := stuck{end: t.Context().Done()}
	return New(Config{
		Daemon: Daemon{Name: "h1", Started: time.Now()}, Store: s, Roster: s, Network: s, Agent: s,
		Informers: informers.NewSharedInformerFactory(nil, 0),
		Parts: Parts{
			Ping: hang, Backend: clustertest.Records{}.Backend, Fenced: func() bool { return false },
			Unrouted: func() string { return "" }, Refusals: func() apiserver.Refusals { return apiserver.Refusals{} },
			SelfChecks: func(context.Context, bool) []adminwire.Problem { return []adminwire.Problem{{ID: "found"}} },
		},
	})
}

func TestStatusAnswersInTimeWhileAllHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		s := newStuck(t).Status(t.Context(), judge{})
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("it took %s", took)
		}
		if s.Quorum || len(s.Missing) != 2 || s.Engine != "podman does not answer" || s.Change != "wireguard" ||
			s.Revision != 7 || s.Problems[0].ID != "judged" {
			t.Errorf("%+v", s)
		}
	})
}

func TestOwnProblemsAreFoundInTimeWhileAllHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStuck(t).Own(t.Context(), false)
		found := slices.ContainsFunc(r.Problems, func(p adminwire.Problem) bool { return p.ID == "found" })
		if r.Running > 3*time.Second || !found || len(r.Problems) < 2 {
			t.Errorf("%+v", r)
		}
	})
}
