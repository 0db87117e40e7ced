// Package rewind puts data that the peers have, a snapshot or kept data, into claims. [Volumes] orders replicated volumes
// back and follows them; the peers do the work (volume/lifecycle). A [Restorer] does all around that for a person's
// restore, and control/checkpoint/reconcile does so for the undo of an update. Each step follows from what the API has, so
// another caller goes on wherever one ends.
package rewind

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// answerTime is how long a peer may take to say what it has.
const answerTime = 5 * time.Second

// KeptTime is how long a restore waits to learn the IDs of the replaced data. That is kept all the same.
const KeptTime = 10 * time.Second

// Peers are asked what they have. A Copier of package copies has the contracts.
type Peers interface {
	Heads(ctx context.Context, peer string, names []string) (lifecycle.Report, error)
	KeptAs(ctx context.Context, peer, volume, snapshot string) (id string, err error)
}

// Volumes are the replicated volumes of a cluster.
type Volumes struct {
	API   kubernetes.Interface
	Alive func(peer string) bool
	// Peers is nil outside of a daemon. Then the data is taken to be where a target says, and nothing is confirmed.
	Peers Peers
}

// Target is a volume that is to go on from other data.
type Target struct {
	Volume string `json:"volume,omitempty"` // the PersistentVolume
	// Epoch is the volume's before this restore. Only later ones tell how far that is.
	Epoch int `json:"epoch,omitempty"`
	// From needs its Name, Snapshot and Peers.
	From inventory.Kept `json:"from"`
	// Away: a person has agreed to a restore without its primary, whose pods may hold no lease and still run.
	Away bool `json:"away,omitempty"`
	// Gated: the caller lets no pod start until all volumes are back. Unattended: no person has asked.
	Gated, Unattended bool `json:"-"`
}

// State is a target with its volume as it was read.
type State struct {
	Target
	PV *v1.PersistentVolume
	// Record is as it holds, also while the promotion of its group is half written.
	Record lifecycle.Record

	group   []lifecycle.Record
	holders []string // living peers that have the data, the best one first
}

// Read returns the states of targets, in their order. It is an [*executor.Obstacle] if a volume is gone.
func (v Volumes) Read(ctx context.Context, targets []Target) (all []*State, err error) {
	pvs, err := v.API.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	view, byName := lifecycle.View{}, map[string]*v1.PersistentVolume{}
	for i := range pvs.Items {
		if pv := &pvs.Items[i]; volume.Kind(pv) == volume.KindReplicated {
			view.Records, byName[pv.Name] = append(view.Records, volume.RecordOf(pv, nil)), pv
		}
	}
	view.Records = volume.SortRecords(view.Records)
	for _, t := range targets {
		s := &State{Target: t, PV: byName[t.Volume]}
		if s.PV == nil {
			return nil, executor.Gone("volume %s was deleted", t.Volume)
		}
		s.group = lifecycle.GroupOf(&view, volume.Name(s.PV))
		s.Record = s.group[slices.IndexFunc(s.group, func(r lifecycle.Record) bool { return r.Name == volume.Name(s.PV) })]
		all = append(all, s)
	}
	return all, nil
}

// promotion is the index of the first epoch that this restore has begun; -1: there is none.
func (s *State) promotion() int {
	return slices.IndexFunc(s.Record.History, func(e lifecycle.Epoch) bool {
		return e.Source == s.From.Name && e.Number > s.Epoch
	})
}

func (s *State) promoted() bool { return s.promotion() >= 0 }

// back tells whether a volume needs no order any more. If its new primary has died before any copy was made, a gated one
// needs another order. That loses nothing, since no pod has run.
func (v Volumes) back(s *State) bool {
	stranded := !v.Alive(s.Record.Primary()) && len(s.Record.InSync) == 0
	return s.promoted() && (!s.Gated || s.Record.Restore.Name == "" && !stranded)
}

// Check returns an [*executor.Obstacle] unless all volumes can be ordered back now.
func (v Volumes) Check(ctx context.Context, all []*State) error {
	silent := v.findHolders(ctx, all)
	for _, s := range all {
		switch r := &s.Record; {
		case !r.Made || r.Awaiting || r.Ending:
			return executor.NotNow("the volume of claim %s has no files, or is being deleted: see `rookery status`", r.Shown())
		case r.Restore.Name != "" && r.Restore.Name != s.From.Name:
			return executor.NotNow("claim %s is being restored from other data", r.Shown())
		case !s.Away && !v.Alive(r.Primary()) && !s.promoted():
			return executor.NotNow("peer %s, which has claim %s, is unreachable: bring it back, "+
				"or try again when the claim has failed over or was promoted", r.Primary(), r.Shown())
		case len(s.holders) == 0:
			return executor.NotNow("no peer that answers has the snapshot of claim %s: bring back %s%s",
				r.Shown(), strings.Join(s.From.Peers, " or "), silent)
		}
	}
	return nil
}

// findHolders asks the peers which data they have, and says which did not answer. A volume stays on its primary if it can.
func (v Volumes) findHolders(ctx context.Context, all []*State) (silent string) {
	var names []string
	for _, s := range all {
		names = append(names, s.From.Name)
	}
	reports := map[string]lifecycle.Report{}
	for _, s := range all {
		if s.holders = nil; v.Peers == nil {
			s.holders = s.From.Peers[:1]
			continue
		}
		for _, peer := range append([]string{s.Record.Primary()}, s.From.Peers...) {
			if _, asked := reports[peer]; !asked && v.Alive(peer) {
				var err error
				if reports[peer], err = v.heads(ctx, peer, names...); err != nil {
					reports[peer], silent = lifecycle.Report{}, fmt.Sprintf("%s (%s: %v)", silent, peer, err)
				}
			}
			whole := reports[peer].Heads[s.From.Name].Snapshot == s.From.Snapshot && (!s.From.Journal || peer == s.From.Peers[0])
			if whole && !slices.Contains(s.holders, peer) {
				s.holders = append(s.holders, peer)
			}
		}
	}
	return silent
}

func (v Volumes) heads(ctx context.Context, peer string, names ...string) (lifecycle.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	return v.Peers.Heads(ctx, peer, names)
}
