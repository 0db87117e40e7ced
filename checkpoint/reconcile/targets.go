package reconcile

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// target is a volume that is to go back to a snapshot.
type target struct {
	checkpoint.Volume
	pv      *corev1.PersistentVolume
	record  lifecycle.Record // as it holds, also while the promotion of its group is half written
	group   string           // the first volume of its group
	content lifecycle.Record // of the snapshot
	holders []string         // living peers that have the snapshot, the best one first; see [set.findHolders]

	unattended bool // no person has asked for the restore
}

// targets reads the volumes and snapshots of a restore. It is an [obstacle] if one is gone.
func (s *set) targets(ctx context.Context, cp *checkpoint.Checkpoint) (all []*target, err error) {
	pvs, err := s.API.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	view, byName := lifecycle.View{}, map[string]*corev1.PersistentVolume{}
	for i := range pvs.Items {
		if pv := &pvs.Items[i]; volume.Kind(pv) == volume.KindReplicated {
			view.Records, byName[pv.Name] = append(view.Records, volume.RecordOf(pv, nil)), pv
		}
	}
	view.Records = volume.SortRecords(view.Records)
	for _, v := range cp.Affected() {
		t := &target{Volume: v, pv: byName[v.Name], unattended: cp.Spec.Restore == nil || cp.Spec.Restore.Unattended != ""}
		if t.content, err = s.contentOf(ctx, cp, v); err != nil {
			return nil, err
		}
		bound, err := s.volumeOf(ctx, cp.Namespace, v.Claim)
		if err != nil {
			return nil, err
		}
		if t.pv == nil || bound == nil || bound.UID != t.pv.UID || volume.Name(t.pv) != t.content.Source.Name {
			return nil, gone("claim %s/%s was deleted since: a new claim can begin with VolumeSnapshot %s",
				cp.Namespace, v.Claim, v.Snapshot)
		}
		group := lifecycle.GroupOf(&view, volume.Name(t.pv))
		i := slices.IndexFunc(group, func(r lifecycle.Record) bool { return r.Name == volume.Name(t.pv) })
		t.record, t.group = group[i], group[0].Name
		all = append(all, t)
	}
	return all, nil
}

// findHolders asks the peers which snapshots they have. A volume stays on its primary if it can.
func (s *set) findHolders(ctx context.Context, targets []*target) {
	var names []string
	for _, t := range targets {
		names = append(names, t.content.Name)
	}
	alive, reports := s.Alive(), map[string]lifecycle.Report{}
	for _, t := range targets {
		for _, peer := range slices.Concat([]string{t.record.Primary(), t.content.Primary()}, t.content.Copies) {
			if _, asked := reports[peer]; !asked && slices.Contains(alive, peer) {
				reports[peer] = s.heads(ctx, peer, names)
			}
			if reports[peer].Heads[t.content.Name].Snapshot == t.ID && !slices.Contains(t.holders, peer) {
				t.holders = append(t.holders, peer)
			}
		}
	}
}

// heads is what a peer has; nothing if it does not answer.
func (s *set) heads(ctx context.Context, peer string, names []string) lifecycle.Report {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	report, err := s.Peers.Heads(ctx, peer, names)
	if err != nil {
		s.Log.Warn("a peer does not say which snapshots it has", "peer", peer, "err", err)
		return lifecycle.Report{}
	}
	return report
}

// promoted tells whether the volume has begun an epoch with the snapshot.
func (t *target) promoted() bool { return t.record.RestoredFrom() == t.content.Name }

// restoredSince tells whether the volume has gone on from other data since the snapshot.
func (t *target) restoredSince() bool {
	return slices.ContainsFunc(t.record.History, func(e lifecycle.Epoch) bool { return e.Source != "" && e.Number > t.Epoch })
}

// back tells whether a volume needs no order any more. If its new primary has died before any copy was made, it needs
// another one. That loses nothing, since no pod has run.
func (t *target) back(alive []string) bool {
	stranded := !slices.Contains(alive, t.record.Primary()) && len(t.record.InSync) == 0
	return t.promoted() && t.record.Restore.Name == "" && !stranded
}

// orderable returns an [obstacle] unless a volume can be ordered back now.
func (t *target) orderable(alive []string) error {
	switch r := &t.record; {
	case !r.Made || r.Awaiting || r.Ending:
		return notNow("the volume of claim %s has no files, or is being deleted: see `rookery status`", r.Claim)
	case r.Restore.Name != "" && r.Restore.Name != t.content.Name:
		return notNow("claim %s is being restored from other data", r.Claim)
	case !slices.Contains(alive, r.Primary()) && !t.promoted(): // its pods may hold no lease, and still run there
		return notNow("peer %s, which has claim %s, is away: bring it back, or wait for the failover", r.Primary(), r.Claim)
	case len(t.holders) == 0:
		peers := strings.Join(append([]string{t.content.Primary()}, t.content.Copies...), " or ")
		return notNow("no peer that answers has the snapshot of claim %s: bring back %s", r.Claim, peers)
	}
	return nil
}

// sources are the orders for volumes that have holders. Those of a group go back on one peer and by one write where
// they can, so that what they had is kept as one set.
func sources(pending []*target) map[*target]lifecycle.Source {
	peers := map[*target]string{}
	for _, t := range pending {
		group := slices.DeleteFunc(slices.Clone(pending), func(other *target) bool { return other.group != t.group })
		peers[t] = t.holders[0]
		for _, peer := range group[0].holders {
			if !slices.ContainsFunc(group, func(other *target) bool { return !slices.Contains(other.holders, peer) }) {
				peers[t] = peer
				break
			}
		}
	}
	all := map[*target]lifecycle.Source{}
	for _, t := range pending {
		var with []string
		for _, other := range pending {
			if other.group == t.group && peers[other] == peers[t] {
				with = append(with, other.record.Name)
			}
		}
		all[t] = lifecycle.Source{Peer: peers[t], Name: t.content.Name, Snapshot: t.ID, With: strings.Join(with, ",")}
	}
	return all
}

// replaced is the last snapshot before the restore, with the peer that keeps it; "": it is not known.
func (t *target) replaced() (peer, snapshot string) {
	i := slices.IndexFunc(t.record.History, func(e lifecycle.Epoch) bool { return e.Source == t.content.Name })
	if i < 1 {
		return "", ""
	}
	return t.record.History[i-1].Primary, t.record.History[i].Replaced.Snapshot
}
