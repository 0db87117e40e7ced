package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// Power is how far a peer is with being switched off on purpose.
type Power string

// The states, in their order.
const (
	PowerOn   Power = ""
	PowerOff  Power = "off"  // the user has said so; it may still run
	PowerGone Power = "gone" // it has been away for longer than a restart of its daemon takes
	PowerBack Power = "back" // it has booted since, and is still to be uncordoned
)

// Off tells whether the peer is to have no vote.
func (p Power) Off() bool { return p == PowerOff || p == PowerGone }

// inherit returns p, which is what a peer says of itself, with what only the cluster decides.
func (p Peer) inherit(old Peer) Peer {
	p.PodCIDR, p.Joined, p.Power = old.PodCIDR, old.Joined, old.Power
	if old.Power.Off() && p.Boot != old.Boot {
		p.Power = PowerBack
	}
	return p
}

// SwitchOff marks peers as off, all in one write, so that no vote moves from one of them to another. The leader then
// takes their votes. It goes through Raft's log even if nothing changes. [ErrNoPeer].
func (r *Registry) SwitchOff(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	return r.change(ctx, names[0], func(*raftstore.KV, Peer) (txn raftstore.Txn, _ error) {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
			kv, _ := r.store.Get(PeersPrefix + name)
			if kv == nil {
				return nil, fmt.Errorf("%s: %w", name, ErrNoPeer)
			}
			p, err := decodePeer(kv)
			if err != nil {
				return nil, err
			}
			if !p.Power.Off() {
				p.Power = PowerOff
			}
			put, err := replacement(kv, p)
			if err != nil {
				return nil, err
			}
			txn = append(txn, put...)
		}
		return txn, nil
	})
}

// SwapPower changes a peer's state if it still is from. [ErrNoPeer].
func (r *Registry) SwapPower(ctx context.Context, name string, from, to Power) error {
	return r.change(ctx, name, func(kv *raftstore.KV, p Peer) (raftstore.Txn, error) {
		if p.Power != from {
			return nil, nil
		}
		p.Power = to
		return replacement(kv, p)
	})
}

// replacement writes p over its record, unless that has changed.
func replacement(record *raftstore.KV, p Peer) (raftstore.Txn, error) {
	value, err := json.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("encode peer record: %w", err)
	}
	return raftstore.Txn{{Key: record.Key, If: record.ModRevision, Kind: raftstore.Put, Value: value}}, nil
}
