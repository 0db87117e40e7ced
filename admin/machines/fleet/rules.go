package fleet

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/cluster"
)

// Status is the cluster as the operator's own peer sees it.
type Status struct {
	Quorum          bool
	Peers           []Peer
	ReadyPods, Pods int
}

// Peer is a member of the cluster.
type Peer struct {
	Name, Address, Version string
	State                  string // for people: "dead"
	Alive, Self, Witness   bool
	Leader, Votes          bool // the leader votes, too
}

// upgradeOrder returns the peers that lack a version: all others, or those that are named. The leader comes last.
func upgradeOrder(peers []Peer, names []string, version string) ([]string, error) {
	var order, leader []string
	for _, name := range names {
		if !slices.ContainsFunc(peers, func(p Peer) bool { return p.Name == name }) {
			return nil, fmt.Errorf("there is no peer %q: see `rookery peers`", name)
		}
	}
	for _, p := range peers {
		switch {
		case p.Version == version:
		case cluster.Newer(release(p.Version), release(version)):
			return nil, fmt.Errorf("peer %s has version %s, which is newer than this machine's, %s: "+
				"run `rookery upgrade` there", p.Name, p.Version, version)
		case p.Self:
			return nil, fmt.Errorf("this machine's peer still runs version %s: restart it first, "+
				"with `systemctl restart rookery`, or `rookery down && rookery up --detach`", p.Version)
		case len(names) == 0 || slices.Contains(names, p.Name):
			if p.Leader {
				leader = append(leader, p.Name)
			} else {
				order = append(order, p.Name)
			}
		}
	}
	return append(order, leader...), nil
}

// release returns a version without its build, so that the builds of one release count as equal.
func release(version string) string {
	number, _, _ := strings.Cut(version, "+")
	return number
}

// canRestart says why a peer must not be restarted now.
func canRestart(s Status, name string) error {
	if !s.Quorum {
		return errors.New("the cluster has no quorum: see `rookery status`")
	}
	voters, left := 0, 0
	for _, p := range s.Peers {
		if p.Name == name && !p.Alive {
			return fmt.Errorf("it is %s: bring it back, or take it out with `rookery peers remove %s`", p.State, name)
		}
		if p.Votes {
			voters++
			if p.Alive && p.Name != name {
				left++
			}
		}
	}
	if voters > 2 && left <= voters/2 {
		return errors.New("without it the cluster would have no quorum: bring the dead peers back first, see `rookery status`")
	}
	return nil
}

// notYet says what a restarted peer still lacks.
func notYet(now Status, name, version string, before Status) error {
	at := slices.IndexFunc(now.Peers, func(p Peer) bool { return p.Name == name })
	switch {
	case !now.Quorum:
		return errors.New("the cluster has no quorum")
	case at < 0 || !now.Peers[at].Alive:
		return errors.New("it does not answer")
	case now.Peers[at].Version != version:
		return fmt.Errorf("it still runs version %s", now.Peers[at].Version)
	case now.ReadyPods < min(before.ReadyPods, now.Pods):
		return fmt.Errorf("%d pods are ready, and %d were before", now.ReadyPods, before.ReadyPods)
	}
	return nil
}
