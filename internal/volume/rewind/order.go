package rewind

import (
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Advance orders volumes back whose pods have ended. Each is an [*Obstacle] until its primary has the data in its place.
func (v Volumes) Advance(ctx context.Context, all []*State) error {
	if pending := slices.DeleteFunc(slices.Clone(all), v.back); len(pending) > 0 {
		return v.order(ctx, pending)
	}
	for _, s := range all {
		if err := v.confirm(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (v Volumes) order(ctx context.Context, pending []*State) error {
	if err := v.Check(ctx, pending); err != nil {
		return err
	}
	// The first volume of a group is written last: its order decides when the group goes back.
	slices.SortFunc(pending, func(a, b *State) int { return strings.Compare(a.Record.Name, b.Record.Name) })
	orders := sources(pending)
	for _, s := range slices.Backward(pending) {
		if err := v.write(ctx, s, orders[s]); err != nil {
			return err
		}
	}
	return NotNow("claim %s is not restored yet", pending[0].Record.Claim)
}

// write gives a volume an order, unless the volume has changed since it was read.
func (v Volumes) write(ctx context.Context, s *State, order lifecycle.Source) error {
	if order == s.Record.Restore {
		return nil
	}
	pv := s.PV.DeepCopy()
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, volume.RestoreAnnotation, volume.RestoreWord(order))
	if s.Unattended {
		pv.Annotations[volume.UnattendedAnnotation] = order.Name
	} else if s.Record.Unattended == order.Name {
		delete(pv.Annotations, volume.UnattendedAnnotation)
	}
	if _, err := v.API.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("order the restore of volume %s: %w", pv.Name, err)
	}
	return nil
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
		return NotNow("peer %s, which has claim %s, does not answer", r.Primary(), r.Claim)
	}
	if head := report.Heads[r.Name]; !r.Recent(head) || head.Epoch == 0 && head.Snapshot != s.From.Snapshot {
		return NotNow("claim %s is not restored yet", r.Claim)
	}
	return nil
}

// Replaced returns the IDs under which the peers keep what volumes had before they went back. With an [*Obstacle] it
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
			unknown = NotNow("peer %s does not report where it keeps the replaced data of claim %s: %v",
				peer, s.Record.Claim, err)
		case id == "":
			unknown = NotNow("peer %s has not yet saved the replaced data of claim %s", peer, s.Record.Claim)
		case !slices.Contains(ids, id):
			ids = append(ids, id)
		}
	}
	return ids, unknown
}

// Withdraw removes a volume's order to go back to a snapshot, if it has one.
func (v Volumes) Withdraw(ctx context.Context, name, snapshot string) error {
	_, err := claims.Annotate(ctx, v.API, name, func(pv *v1.PersistentVolume) (claims.Annotations, error) {
		if order := volume.RecordOf(pv, nil).Restore; order.Name == "" || order.Snapshot != snapshot {
			return nil, nil
		}
		return claims.Annotations{volume.RestoreAnnotation: nil}, nil
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("withdraw the restore of volume %s: %w", name, err)
	}
	return nil
}
