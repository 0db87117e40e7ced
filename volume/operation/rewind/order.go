package rewind

import (
	"context"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Advance orders volumes back whose pods have ended. Each is an [*executor.Obstacle] until its primary has the data in its place.
func (v Volumes) Advance(ctx context.Context, run *executor.Run, all []*State) error {
	if pending := slices.DeleteFunc(slices.Clone(all), v.back); len(pending) > 0 {
		return v.order(ctx, run, pending)
	}
	for _, s := range all {
		if err := v.confirm(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (v Volumes) order(ctx context.Context, run *executor.Run, pending []*State) error {
	if err := v.Check(ctx, pending); err != nil {
		return err
	}
	// The first volume of a group is written last: its order decides when the group goes back.
	slices.SortFunc(pending, func(a, b *State) int { return strings.Compare(a.Record.Name, b.Record.Name) })
	orders := sources(pending)
	for _, s := range slices.Backward(pending) {
		if orders[s] == s.Record.Restore {
			continue
		}
		if err := run.Restore(ctx, s.PV, orders[s], s.Unattended); err != nil {
			return err
		}
	}
	return executor.NotNow("claim %s is not restored yet", pending[0].Record.Shown())
}

// sources are the orders for volumes that have holders. Those of a group go back on one peer and by one write where
// they can, so that what they had is kept as one set.
func sources(pending []*State) map[*State]lifecycle.Source {
	groupOf := func(s *State) []*State {
		return slices.DeleteFunc(slices.Clone(pending), func(other *State) bool { return other.group[0].Name != s.group[0].Name })
	}
	peers := map[*State]string{}
	for _, s := range pending {
		group := groupOf(s)
		peers[s] = s.holders[0]
		for _, peer := range group[0].holders {
			if !slices.ContainsFunc(group, func(other *State) bool { return !slices.Contains(other.holders, peer) }) {
				peers[s] = peer
				break
			}
		}
	}
	all := map[*State]lifecycle.Source{}
	for _, s := range pending {
		var with []string
		for _, other := range groupOf(s) {
			if peers[other] == peers[s] {
				with = append(with, other.Record.Name)
			}
		}
		all[s] = lifecycle.Source{Peer: peers[s], Name: s.From.Name, Snapshot: s.From.Snapshot, With: strings.Join(with, ",")}
	}
	return all
}

func (v Volumes) confirm(ctx context.Context, s *State) error {
	if v.Peers == nil {
		return nil
	}
	r := &s.Record
	report, err := v.heads(ctx, r.Primary(), r.Name)
	if err != nil {
		return executor.NotNow("peer %s, which has claim %s, does not answer", r.Primary(), r.Shown())
	}
	if head := report.Heads[r.Name]; !r.Recent(head) || head.Epoch == 0 && head.Snapshot != s.From.Snapshot {
		return executor.NotNow("claim %s is not restored yet", r.Shown())
	}
	return nil
}

// Replaced returns the IDs under which the peers keep what volumes had before they went back. With an [*executor.Obstacle] it
// returns those that are known by now.
func (v Volumes) Replaced(ctx context.Context, all []*State) (ids []string, unknown error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	for _, s := range all {
		i := s.promotion()
		if i < 1 || v.Peers == nil {
			continue
		}
		peer, snapshot := s.Record.History[i-1].Primary, s.Record.History[i].Replaced.Snapshot
		if snapshot == "" || snapshot == s.From.Snapshot { // its peer was away, or nothing was written since
			continue
		}
		switch id, err := v.Peers.KeptAs(ctx, peer, s.Record.Name, snapshot); {
		case err != nil:
			unknown = executor.NotNow("peer %s does not report where it keeps the replaced data of claim %s: %v",
				peer, s.Record.Shown(), err)
		case id == "":
			unknown = executor.NotNow("peer %s has not yet saved the replaced data of claim %s", peer, s.Record.Shown())
		case !slices.Contains(ids, id):
			ids = append(ids, id)
		}
	}
	return ids, unknown
}
