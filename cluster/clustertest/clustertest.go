// Package clustertest has fixed gossip and peer records, for the tests of packages that read them.
package clustertest

import "github.com/rundigitalplatform/rookery/cluster"

// Gossip answers as [cluster.Members] does, and never changes.
type Gossip []cluster.Member

// Snapshot returns all members.
func (g Gossip) Snapshot() []cluster.Member { return g }

// Member returns the member of that name.
func (g Gossip) Member(name string) (cluster.Member, bool) {
	for _, m := range g {
		if m.Name == name {
			return m, true
		}
	}
	return cluster.Member{}, false
}

// Subscribe returns a channel that never gets a value.
func (Gossip) Subscribe() (<-chan struct{}, func()) { return nil, func() {} }

// Records answers as [cluster.Registry] does.
type Records []cluster.Peer

// Peers returns all records.
func (r Records) Peers() ([]cluster.Peer, error) { return r, nil }

// Peer returns the record of that name, or [cluster.ErrNoPeer].
func (r Records) Peer(name string) (cluster.Peer, error) {
	for _, p := range r {
		if p.Name == name {
			return p, nil
		}
	}
	return cluster.Peer{}, cluster.ErrNoPeer
}

// Backend is that of the pod network.
func (Records) Backend() string { return "wireguard" }
