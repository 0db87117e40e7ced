package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Survivor is what a peer has of a cluster whose majority is lost.
type Survivor struct {
	// Voters are those that there were.
	Voters []string
	// Written is when the newest entry of its log was made, by the leader's clock; zero: not known.
	Written time.Time
	// State is with all of its log, also what had reached no majority. Nothing that is written to it lasts.
	State Store
}

// Recover makes this peer the only voter of its cluster, whose majority is lost for good, if agreed says so. All other peers get
// this one's state in the place of their own as soon as they meet it. The store must not run. One that was cut off can be done
// again. Of cfg, only Name, Dir and Logger are used. It fails with a [DamagedError] if the state is not whole.
func Recover(cfg Config, agreed func(Survivor) (bool, error)) (err error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	f, err := openFiles(&cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	state := NewMemory()
	m := newFSM(state.state, newPending(1))
	if err := f.load(m, math.MaxUint64); err != nil {
		return err
	}
	if len(f.servers) == 0 {
		return fmt.Errorf("%s has no state", cfg.Dir)
	}
	s, after := Survivor{Written: f.written, State: state}, alone(cfg.Name)
	for _, server := range f.servers {
		if server.Suffrage == raft.Voter {
			s.Voters = append(s.Voters, string(server.ID))
		}
		if server.Suffrage = raft.Nonvoter; string(server.ID) != cfg.Name {
			after.Servers = append(after.Servers, server)
		}
	}
	tree, revision := state.view()
	if yes, err := agreed(s); err != nil || !yes {
		return err
	}
	place := slices.IndexFunc(f.servers, func(s raft.Server) bool { return string(s.ID) == cfg.Name })
	next := epochOf(f.term).next(place + 1)
	// The term first: with that alone the peer abstains.
	if err := f.db.SetUint64(currentTermKey, next.firstTerm()); err != nil {
		return fmt.Errorf("write the term: %w", err)
	}
	revision += int64(next-epoch(f.last/epochEntries)) * revisionJump
	return f.snaps.begin(image{index: next.firstIndex(), term: next.firstTerm(), revision: revision, tree: tree}, after)
}
