// Package removal finds out what becomes of the volumes on a peer if that is removed, so that `rookery peers remove`
// can say so first. It is a client of /rookery/v1, and changes nothing.
package removal

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// timeout bounds the look at the volumes: their copies are asked, and some may be silent.
const timeout = 20 * time.Second

// Fate is what becomes of a volume when its peer is removed.
type Fate int

// The fates. With all but FailsOver the newest data stays behind on the peer.
const (
	NoCopy    Fate = iota // it is replicated, but has no copy yet
	Local                 // it is not replicated
	FailsOver             // it goes on from a copy in sync, by itself
	Outdated              // it waits until an outdated copy is promoted
	Unknown               // it waits for a peer that does not say what its copy is
)

// String is the fate's name in the API.
func (f Fate) String() string {
	return [...]string{"noCopy", "local", "failsOver", "outdated", "unknown"}[f]
}

// Volume is one that is on the peer.
type Volume struct {
	inventory.Volume
	Fate Fate
	Copy *inventory.Copy // the copy that decides the fate; nil for NoCopy and Local
}

// AtRisk reports whether data may be left behind: no copy has all that was promised, or pods without a lease may still write.
func (v Volume) AtRisk() bool { return v.Fate != FailsOver || v.Unprotected || v.Unfenced }

// Volumes returns those that are on a peer. It returns none for a peer that is alive, whose removal will be refused.
func Volumes(ctx context.Context, client *adminapi.Client, peer string) ([]Volume, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	peers, err := client.Peers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list peers: %w", err)
	}
	if slices.ContainsFunc(peers, func(p adminapi.PeerInfo) bool { return p.Name == peer && p.State == adminapi.Alive }) {
		return nil, nil
	}
	all, err := client.Volumes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	return On(all, peer), nil
}

// On returns those of all volumes that are on a peer, with their fates.
func On(all []inventory.Volume, peer string) (on []Volume) {
	for _, v := range all {
		if v.Peer == peer {
			fate, decisive := fateOf(v)
			on = append(on, Volume{v, fate, decisive})
		}
	}
	return on
}

func fateOf(v inventory.Volume) (Fate, *inventory.Copy) {
	if v.Kind != volume.KindReplicated {
		return Local, nil
	}
	var inSync, outdated, silent *inventory.Copy
	for i := range v.Copies {
		switch c := &v.Copies[i]; {
		case c.Unknown != "":
			silent = c
		case c.At == nil:
		case c.Outdated:
			outdated = newerCopy(outdated, c)
		default:
			inSync = newerCopy(inSync, c)
		}
	}
	switch {
	case inSync != nil:
		return FailsOver, inSync
	case outdated != nil:
		return Outdated, outdated
	case silent != nil:
		return Unknown, silent
	}
	return NoCopy, nil
}

// newerCopy returns the newer one of two copies; the first may be nil.
func newerCopy(a, b *inventory.Copy) *inventory.Copy {
	if a != nil && !b.At.After(*a.At) {
		return a
	}
	return b
}
