package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Copies tells what peers have of replicated volumes. Package copies has it.
type Copies interface {
	// Snapshots are those that a peer has of a volume, oldest first.
	Snapshots(ctx context.Context, peer, name string) ([]volume.Snapshot, error)
	// Room is how many bytes more of volumes a peer's disk has room for.
	Room(ctx context.Context, peer string) (int64, error)
	// Heads is what a peer holds of some volumes.
	Heads(ctx context.Context, peer string, names []string) (lifecycle.Report, error)
	// Used is how many bytes the volumes of a peer take, by name.
	Used(ctx context.Context, peer string) (map[string]int64, error)
}

// absent is how long a peer that has a copy may be away until another one gets it.
const absent = 10 * time.Minute

// VolumePeers are the members as package lifecycle sees them. settled: one that was never heard of is dead.
func VolumePeers(nodes []*corev1.Node, members map[string]Member, settled bool, now time.Time) map[string]lifecycle.Peer {
	peers := map[string]lifecycle.Peer{}
	for name, m := range members {
		peers[name] = lifecycle.Peer{
			Alive: m.Liveness == Alive, Witness: m.Witness, Yielding: m.Yielding, Restarting: m.Restarting, Awaited: m.Awaited,
		}
	}
	for _, n := range nodes {
		m, member := members[n.Name]
		if !member && !ofPeer(n) {
			continue
		}
		peer := peers[n.Name]
		peer.Dead = member && n.Annotations[fence.Annotation] != "" && (m.Liveness == Dead || m.Liveness == Unknown && settled)
		peer.Cordoned, peer.Pools = n.Spec.Unschedulable, volume.PoolsOf(n)
		for _, c := range n.Status.Conditions {
			if c.Type == corev1.NodeReady {
				peer.Ready = peer.Alive && c.Status == corev1.ConditionTrue
				peer.Absent = c.Status != corev1.ConditionTrue && (m.Off || now.Sub(c.LastTransitionTime.Time) >= absent)
			}
		}
		peers[n.Name] = peer
	}
	return peers
}

// peers are [VolumePeers] now; nil: it is this peer that is cut off, and nothing is to be decided.
func (e *env) peers(nodes []*corev1.Node) map[string]lifecycle.Peer {
	members := e.cfg.Members.Snapshot()
	if !mostVotersLive(members) {
		return nil
	}
	return VolumePeers(nodes, members, time.Since(e.began) >= e.cfg.Settle, time.Now())
}

// steward carries out what package lifecycle has the leader do.
type steward struct {
	*env
	view lifecycle.View
	// write changes the object that a record was read from. tell makes an event of it; nil: none are made.
	write func(context.Context, lifecycle.Record) error
	tell  func(name string, event lifecycle.Event)
}

// volumeSteward is one for PersistentVolumes.
func (e *env) volumeSteward(client kubernetes.Interface, volumes []*corev1.PersistentVolume, claims corelisters.PersistentVolumeClaimLister) *steward {
	s := &steward{env: e}
	for _, pv := range volumes {
		if volume.Kind(pv) == volume.KindReplicated {
			s.view.Records = append(s.view.Records, volume.RecordOf(pv, volume.ClaimOf(pv, claims)))
		}
	}
	s.view.Records = volume.SortRecords(s.view.Records)
	s.write = func(ctx context.Context, r lifecycle.Record) error {
		i := slices.IndexFunc(volumes, func(pv *corev1.PersistentVolume) bool {
			return volume.Name(pv) == r.Name && pv.ResourceVersion == r.Version
		})
		pv := volumes[i].DeepCopy()
		err := volume.WriteRecord(pv, r)
		if err == nil {
			_, err = client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
		}
		return err
	}
	return s
}

// run asks peers for what a plan needs, and then does what it says.
func (s *steward) run(ctx context.Context, plan func(*lifecycle.View) []lifecycle.Action) error {
	actions := plan(&s.view)
	if s.inquire(ctx, actions) {
		actions = plan(&s.view)
	}
	var errs []error
	for _, a := range actions {
		var err error
		for i := 0; err == nil && i < len(a.Records); i++ {
			if err = s.write(ctx, a.Records[i]); err != nil {
				errs = append(errs, fmt.Errorf("write volume %s: %w", a.Records[i].Name, err))
			}
		}
		for _, name := range a.Volumes {
			if err == nil && a.Event.Reason != "" && s.tell != nil {
				s.tell(name, a.EventOf(name))
			}
		}
	}
	return errors.Join(errs...)
}

// answerTime is how long peers may take to say what they hold, or what room they have.
const answerTime = 3 * time.Second

// inquire asks the peers that actions want asked, all at once, and tells whether there are some.
func (s *steward) inquire(ctx context.Context, actions []lifecycle.Action) bool {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	names, rooms := map[string][]string{}, false
	for _, a := range actions {
		if rooms = rooms || a.Kind == lifecycle.AskRoom; a.Kind == lifecycle.Ask {
			names[a.Peer] = append(names[a.Peer], a.Volumes...)
		}
	}
	s.view.Reports, s.view.Room = map[string]lifecycle.Report{}, map[string]int64{}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for peer, volumes := range names {
		asking.Go(func() {
			report := s.heads(ctx, peer, volumes)
			mu.Lock()
			defer mu.Unlock()
			s.view.Reports[peer] = report
		})
	}
	for _, peer := range slices.Sorted(maps.Keys(s.view.Peers)) {
		if rooms && s.view.Peers[peer].Ready && s.cfg.Copies != nil {
			asking.Go(func() {
				if room, err := s.cfg.Copies.Room(ctx, peer); err == nil { // one that is silent is taken for one that has enough
					mu.Lock()
					defer mu.Unlock()
					s.view.Room[peer] = room
				}
			})
		}
	}
	if rooms {
		s.view.Used = s.used(ctx)
	}
	asking.Wait()
	return rooms || len(names) > 0
}

// used asks the primaries of the volumes without a size limit what these take. One that is silent has small ones.
func (s *steward) used(ctx context.Context) map[string]int64 {
	names, all := map[string][]string{}, map[string]int64{}
	for _, r := range s.view.Records {
		if s.cfg.Copies != nil && r.Size == 0 && r.Made && !r.Local && s.view.Peers[r.Primary()].Alive {
			names[r.Primary()] = append(names[r.Primary()], r.Name)
		}
	}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for peer, volumes := range names {
		asking.Go(func() {
			if used, err := s.cfg.Copies.Used(ctx, peer); err == nil {
				mu.Lock()
				defer mu.Unlock()
				for _, name := range volumes {
					all[name] = used[name]
				}
			}
		})
	}
	asking.Wait()
	return all
}

func (e *env) heads(ctx context.Context, peer string, names []string) lifecycle.Report {
	if e.cfg.Copies == nil {
		return lifecycle.Report{Failed: true}
	}
	report, err := e.cfg.Copies.Heads(ctx, peer, names)
	if report.Failed = err != nil; err != nil {
		e.logger.Warn("a peer does not say what it has of volumes", "peer", peer, "err", err)
	}
	return report
}

// place writes into each replicated volume who has copies.
func (p *provisioner) place(ctx context.Context, volumes []*corev1.PersistentVolume, nodes []*corev1.Node) error {
	s := p.volumeSteward(p.client, volumes, nil)
	if s.view.Peers = p.peers(nodes); s.view.Peers == nil {
		return nil
	}
	if err := s.run(ctx, lifecycle.Place); !stale(err) {
		return err
	}
	return nil
}
