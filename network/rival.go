package network

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/network/announce"
)

const (
	// rivalEvery is how often the LAN is asked for this peer's own address, as it is for those of Services.
	rivalEvery = 20 * time.Second
	// rivalRounds is how many unanswered probes end a conflict: a device on Wi-Fi may sleep through one.
	rivalRounds = 3
)

// AddressConflict returns the other device that has this peer's address, or nil. It does not block.
func (n *Network) AddressConflict() *announce.Conflict { return n.conflict.Load() }

// watchRival keeps what [Network.AddressConflict] returns, until ctx ends.
func (n *Network) watchRival(ctx context.Context) {
	for silent := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(tick.Next(rivalEvery)):
		}
		n.overlayMu.Lock()
		address := n.address
		n.overlayMu.Unlock()
		mac, err := announce.Rival(ctx, address)
		if mac != nil {
			silent = 0
			n.conflict.Store(&announce.Conflict{Address: address, MAC: mac})
			err = announce.Defend(address) // else the other peers might not hear of the conflict
		} else if silent++; silent >= rivalRounds {
			n.conflict.Store(nil)
		}
		if err != nil {
			n.log.Warn("this peer's address could not be checked for a conflict", "address", address, "err", err)
		}
	}
}
