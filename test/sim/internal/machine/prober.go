package machine

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// unreachedAfter is about how many seconds the real prober takes to give up on a link.
const unreachedAfter = 6

// prober implements peer.Prober. It asks the LAN which links are broken; a machine's own forwarding never is.
type prober struct {
	packets   *packets
	changed   func()
	unreached atomic.Pointer[[]string]
}

func (p *prober) Run(ctx context.Context) error {
	lost := map[string]int{} // seconds in a row, by peer
	for backoff.Sleep(ctx, time.Second) {
		p.packets.mu.Lock()
		peers := p.packets.peers
		p.packets.mu.Unlock()
		var unreached []string
		for _, peer := range peers {
			if lost[peer.Name]++; !peer.Alive || p.packets.port.Reaches(peer.Endpoint) {
				lost[peer.Name] = 0
			} else if lost[peer.Name] >= unreachedAfter {
				unreached = append(unreached, peer.Name)
			}
		}
		if slices.Sort(unreached); !slices.Equal(unreached, p.Unreached()) {
			p.unreached.Store(&unreached)
			p.changed()
		}
	}
	return nil
}

func (p *prober) Unreached() []string {
	if all := p.unreached.Load(); all != nil {
		return *all
	}
	return nil
}

func (p *prober) Reaches(peer string) bool                     { return !slices.Contains(p.Unreached(), peer) }
func (*prober) Fault() error                                   { return nil }
func (*prober) Cure() string                                   { return "" }
func (*prober) PassesSmall() bool                              { return false }
func (*prober) LosesLarge(string) bool                         { return false }
func (*prober) Overlaps() (what, cure string)                  { return "", "" }
func (*prober) Firewalled(context.Context) (what, cure string) { return "", "" }
