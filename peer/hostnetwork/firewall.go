package hostnetwork

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/api/published"
)

// reloadTime is how long a firewall's rules may be away while it reloads them.
const reloadTime = 30 * time.Second

// firewall follows whether the machine's firewall would judge the clients that the site's address leads to it.
type firewall struct {
	cfg  Config
	wall atomic.Pointer[wall]

	seen   time.Time // when it was last found that it would not
	failed bool      // the last look
}

// wall is the result of a look. See [services.Hosts].
type wall struct {
	shut bool             // it would not, or that is not known
	open []published.Port // but it refuses nobody at these
}

func (f *firewall) state() wall { return *cmp.Or(f.wall.Load(), &wall{}) }

// look is for one goroutine at a time.
func (f *firewall) look(ctx context.Context, listeners report) {
	var now wall
	exempts, err := f.cfg.ExemptsNAT()
	if exempts && len(listeners) > 0 {
		var ports []published.Port
		for _, key := range slices.Sorted(maps.Keys(listeners)) {
			ports = append(ports, listeners[key]...)
		}
		now.open, err = f.cfg.Opens(ctx, ports)
	}
	if err != nil && !f.failed && ctx.Err() == nil {
		f.cfg.Log.Warn("read the firewall; services on the host's network do not answer at the site's address", "err", err)
	}
	if f.failed = err != nil; exempts || f.failed {
		f.seen = time.Now()
	}
	now.shut = time.Since(f.seen) < reloadTime
	before := f.state()
	if f.wall.Store(&now); now.shut != before.shut || !slices.Equal(now.open, before.open) {
		f.cfg.Changed()
	}
}

// shutOf returns those of a pod's reported ports at which clients are refused, as "8123/tcp". It leaves out those that
// the kernel may have chosen.
func (w wall) shutOf(ports []published.Port) (shut []string) {
	for _, port := range ports {
		if w.shut && port.First < firstEphemeral && !slices.Contains(w.open, port) {
			shut = append(shut, published.One(port.Protocol, int32(port.First)).String())
		}
	}
	return slices.Compact(shut)
}
