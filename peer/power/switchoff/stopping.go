package switchoff

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

const (
	// intentTime is how long a daemon counts as stopping after `rookery down` has asked: until its signal has come.
	intentTime = 5 * time.Second
	// askTime is half of what `rookery down` waits.
	askTime = 2 * time.Second
)

// registerDown adds the routes by which daemons that are stopped at once learn of each other. Each notes its own intent
// before it asks the others, so at least one of two is warned.
func (s Site) registerDown(mux *http.ServeMux) {
	var intents atomic.Int32
	mux.Handle("POST /rookery/v1/outage", reply.Answer(func(r *http.Request) (any, error) {
		intents.Add(1)
		defer func() { time.AfterFunc(intentTime, func() { intents.Add(-1) }) }()
		return s.outage(r.Context(), nil, s.othersStopping(r.Context()), false)
	}))
	mux.Handle("GET /rookery/v1/stopping", reply.Answer(func(*http.Request) (any, error) {
		return intents.Load() > 0 || s.Stopping(), nil
	}))
}

// othersStopping are the voters that gossip calls alive, but that are stopping or do not answer any more.
func (s Site) othersStopping(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	voters := slices.DeleteFunc(s.Peers(), func(p adminapi.PeerInfo) bool {
		return p.Self || p.Witness || !votes(p) || !answers(p)
	})
	names := make([]string, len(voters))
	var calls sync.WaitGroup
	for i, p := range voters {
		calls.Go(func() {
			var stopping bool
			err := peerhttp.Named(p.Name, s.Do).Call(ctx, http.MethodGet, adminwire.Prefix+"stopping", nil, &stopping)
			if stopping || err != nil {
				names[i] = p.Name
			}
		})
	}
	calls.Wait()
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
