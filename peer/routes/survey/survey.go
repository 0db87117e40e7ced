// Package survey asks all peers what they have of volumes, and puts the answers together for people: the list of volumes,
// kept data, what a promotion would cost, and problems. It changes nothing but on a person's word.
package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/wait"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Copier is how the peers are asked. [copies.Copier] is one.
type Copier interface {
	Inventory(ctx context.Context, peer string, sizes bool) (copies.Inventory, error)
	Heads(ctx context.Context, peer string, names []string) (lifecycle.Report, error)
	Discard(ctx context.Context, peer, id string) error
	SnapshotRecords() []lifecycle.Record
}

// Survey is what it takes; its fields are required, unless they say what nil means. Its methods may be called concurrently.
type Survey struct {
	Copier Copier
	Peers  func() map[string]lifecycle.Peer
	PVs    corelisters.PersistentVolumeLister
	Claims corelisters.PersistentVolumeClaimLister
	Pods   corelisters.PodLister
	// Users picks the pods that hold volumes on their peers; nil: [volume.PodsOf].
	Users func([]*v1.Pod) []lifecycle.Pod
	// Synced tells whether the listers have been filled since the daemon's start; nil: they have.
	Synced func() bool
	// Latest lists the PersistentVolumes as the cluster has them. PVs may be behind: a peer that was away begins with
	// what it knew then. nil: PVs is never behind.
	Latest func(context.Context) ([]*v1.PersistentVolume, error)
	// Checkpoints lists those of all namespaces; nil: there are none.
	Checkpoints func() ([]*checkpoint.Checkpoint, error)
	// CheckSchedule says why a claim gets no snapshots by its schedule.
	CheckSchedule func(*v1.PersistentVolumeClaim) error
}

// site is what is known at a time.
type site struct {
	lifecycle.View
	volumes     []*v1.PersistentVolume // ours
	asked       time.Time              // no inventory is older
	inventories map[string]copies.Inventory
	silent      map[string]error // why the other peers have given none
	// called has the claims that Compose files declare, as [alias.Called] names them, and projects their namespaces.
	called   map[string]string
	projects map[string]bool
	folders  map[string]folder.Status // by claim
	aliases  alias.Set                // only for problems
}

var errAway = errors.New("it is away")

// Peers may take so long to answer: less when status waits, more when they count bytes.
const quick, patient = 3 * time.Second, 30 * time.Second

// cached lists the PersistentVolumes as this peer has them, without waiting.
func (s Survey) cached(context.Context) ([]*v1.PersistentVolume, error) {
	return s.PVs.List(labels.Everything())
}

// recorded is the site of the volumes in list, without what the peers say.
func (s Survey) recorded(ctx context.Context, list func(context.Context) ([]*v1.PersistentVolume, error)) (*site, error) {
	volumes, err1 := list(ctx)
	pods, err2 := s.Pods.List(labels.Everything())
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("list volumes and pods: %w", err)
	}
	t := &site{View: lifecycle.View{Peers: s.Peers(), Records: s.Copier.SnapshotRecords(), Pods: volume.PodsOf(pods, s.Claims, s.PVs)}}
	if s.Users != nil {
		t.Pods = s.Users(pods)
	}
	t.called, t.projects, t.folders = map[string]string{}, map[string]bool{}, map[string]folder.Status{}
	for _, pv := range volumes {
		if volume.Name(pv) == "" {
			continue
		}
		claim := volume.ClaimOf(pv, s.Claims)
		t.volumes, t.Records = append(t.volumes, pv), append(t.Records, volume.RecordOf(pv, claim))
		if claim != nil && alias.Of(claim).Source != "" {
			t.called[alias.Of(claim).Key()], t.projects[claim.Namespace] = alias.Called(claim), true
		}
		if claim != nil {
			t.folders[alias.Of(claim).Key()] = folder.StatusOf(claim)
		}
	}
	t.Records = volume.SortRecords(t.Records)
	return t, nil
}

// ask adds what the peers say.
func (s Survey) ask(ctx context.Context, t *site, sizes bool) {
	limit := quick
	if sizes {
		limit = patient
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	t.asked, t.inventories, t.silent = time.Now(), map[string]copies.Inventory{}, map[string]error{}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for name, peer := range t.Peers {
		if peer.Witness {
			continue
		}
		asking.Go(func() {
			inv, err := copies.Inventory{}, errAway
			if peer.Alive {
				inv, err = s.Copier.Inventory(ctx, name, sizes)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				t.silent[name] = err
			} else {
				t.inventories[name] = inv
			}
		})
	}
	asking.Wait()
}

// awaitListers keeps a daemon that has just started from answering that there are no volumes.
func (s Survey) awaitListers(ctx context.Context) error {
	if s.Synced == nil {
		return nil
	}
	synced := func(context.Context) (bool, error) { return s.Synced(), nil }
	if err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, patient, true, synced); err != nil {
		return fmt.Errorf("this peer is starting, and does not know the volumes yet: try again (%w)", err)
	}
	return nil
}

func (s Survey) look(ctx context.Context, sizes bool) (*site, error) {
	if err := s.awaitListers(ctx); err != nil {
		return nil, err
	}
	list := s.Latest
	if list == nil {
		list = s.cached
	}
	t, err := s.recorded(ctx, list)
	if err == nil {
		s.ask(ctx, t, sizes)
	}
	return t, err
}

// risks are those of the site, by volume.
func (t *site) risks() map[string]lifecycle.Risk {
	health, all := map[string]lifecycle.Health{}, map[string]lifecycle.Risk{}
	for _, r := range t.Records {
		health[r.Name] = t.health(r)
	}
	for _, risk := range lifecycle.Risks(&t.View, health) {
		all[risk.Volume] = risk
	}
	return all
}

// health is what the primary says of a volume, with what others know.
func (t *site) health(r lifecycle.Record) lifecycle.Health {
	primary, live := t.inventories[r.Primary()], t.folders[r.Claim]
	h := primary.Health[r.Name]
	h.Shortfalls, h.Sending = map[string]lifecycle.Shortfall{}, map[string]lifecycle.Progress{}
	for _, peer := range r.Copies {
		if inv, answered := t.inventories[peer]; answered && !r.Recent(inv.Data[r.Name].Head) {
			h.Lacking = append(h.Lacking, peer)
		}
		if short, is := t.inventories[peer].Shortfalls[r.Name]; is {
			h.Shortfalls[peer] = short
		}
	}
	for _, one := range transfers(primary.Sending[r.Name], primary.Data[r.Name].Bytes) {
		h.Sending[one.Peer] = lifecycle.Progress{Sent: one.Sent, Total: one.Total}
	}
	if !r.Frozen { // else its Claim is a VolumeSnapshot
		h.Hidden = map[string]int64{live.Peer: live.Hidden}
	}
	return h
}

// Aliases are those of the claims that exist, and of the deleted ones of some kept data.
func (s Survey) Aliases(kept ...inventory.Kept) alias.Set {
	claims, _ := s.Claims.List(labels.Everything()) // a cache does not fail
	all := alias.All(claims)
	for _, k := range kept {
		all = alias.WithDeleted(all, k.Claim, k.Manifest)
	}
	return alias.NewSet(all)
}

// Volumes lists the cluster's own PersistentVolumes.
func (s Survey) Volumes(ctx context.Context) ([]inventory.Volume, error) {
	t, err := s.look(ctx, false)
	if err != nil {
		return nil, err
	}
	var checkpoints []*checkpoint.Checkpoint
	if s.Checkpoints != nil {
		if checkpoints, err = s.Checkpoints(); err != nil {
			return nil, err
		}
	}
	out, risks, aliases, groups := []inventory.Volume{}, t.risks(), s.Aliases(), lifecycle.Groups(&t.View)
	for _, pv := range t.volumes {
		r := volume.RecordOf(pv, nil)
		primary := t.inventories[r.Primary()]
		v := inventory.Volume{
			Name: pv.Name, Kind: volume.Kind(pv), Bytes: r.Size, Peer: r.Primary(), Claim: r.Claim, Importing: r.Importing,
			Used: primary.Data[r.Name].Bytes, MaxLag: primary.Bounds[r.Name], Copies: t.copies(r), Unfenced: r.Pinned,
			Restoring: r.Awaiting && !r.Importing, Unsettled: unsettled(r, checkpoints), Damaged: primary.Data[r.Name].Damaged,
			Pool: pv.Annotations[volume.InPoolAnnotation], Alias: aliases[r.Claim],
			Synchronous: string(r.Synchronous),
		}
		describeGroup(&v, r.Name, groups[r.Name])
		if risk := risks[r.Name]; risk.Waits && t.folders[r.Claim].Moving {
			v.Waits = "waits: its files are being moved into its folder"
		} else if risk.Waits {
			v.Waits = risk.What
		} else if risk.Stuck {
			v.Uncopyable = &inventory.Obstacle{What: risk.What, Do: risk.Do}
		} else if risk.Direct != "" {
			v.Direct = &inventory.Obstacle{What: risk.What, Do: risk.Do}
			v.NeedsDirect = risk.Direct == lifecycle.NoFUSE || risk.Direct == lifecycle.OwnUsers
		}
		v.Transfers = transfers(primary.Sending[r.Name], v.Used)
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b inventory.Volume) int {
		return cmp.Or(cmp.Compare(a.Claim, b.Claim), cmp.Compare(a.Name, b.Name))
	})
	return out, nil
}

// describeGroup sets what follows for a volume from the records of its group. name is that of its own record.
func describeGroup(v *inventory.Volume, name string, group []lifecycle.Record) {
	own := slices.IndexFunc(group, func(r lifecycle.Record) bool { return r.Name == name })
	for i, other := range group {
		v.Unprotected = v.Unprotected || other.Unprotected()
		if i == own || other.Claim == "" {
			continue
		}
		v.Group = append(v.Group, other.Claim)
		if other.Synchrony.Stricter(group[own].Synchrony) && (v.SynchronousWith == "" || other.Synchrony == lifecycle.Strict) {
			v.SynchronousWith = other.Shown()
		}
	}
}

// recordedCopy is what a volume's record says of a peer's copy.
func recordedCopy(r lifecycle.Record, peer string) inventory.Copy {
	inSync := slices.Contains(r.InSync, peer)
	return inventory.Copy{Peer: peer, Outdated: !inSync, Synchronous: inSync && r.Synchronous != ""}
}

// transfers are those of a volume that takes so many bytes, by peer.
func transfers(sending []copies.Sending, used int64) (all []inventory.Transfer) {
	for _, s := range sending {
		t := inventory.Transfer{Peer: s.Peer, Sent: s.Bytes}
		if s.Whole {
			t.Total = used
		}
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b inventory.Transfer) int { return cmp.Compare(a.Peer, b.Peer) })
	return all
}

// copies are those of a volume: as old as its primary knows, else as their snapshots are.
func (t *site) copies(r lifecycle.Record) (all []inventory.Copy) {
	for _, peer := range r.Copies {
		c := recordedCopy(r, peer)
		c.Away = errors.Is(t.silent[peer], errAway)
		c.Synchronous = c.Synchronous && (!r.Lenient() || t.silent[r.Primary()] == nil) // else it may write on alone
		lag, known := t.inventories[r.Primary()].Lags[r.Name][peer]
		switch head := t.inventories[peer].Data[r.Name].Head; {
		case t.failedPool(peer, r) != "":
			c.Unknown = "its pool " + t.failedPool(peer, r) + " cannot be used"
		case known && (t.silent[peer] != nil || head.Snapshot != ""):
			c.At = new(t.asked.Add(-lag)) // not now: another peer may have kept the answer waiting
		case t.silent[peer] != nil:
			c.Unknown = t.silent[peer].Error()
		case r.Usable(head):
			c.At = takenAt(head)
		}
		all = append(all, c)
	}
	return all
}

// takenAt is when a snapshot was taken, by the clock of that peer.
func takenAt(head lifecycle.Position) *time.Time {
	s, err := volume.ParseSnapshot(head.Snapshot)
	if err != nil {
		return nil
	}
	return &s.Taken
}

// Costs are what a PersistentVolume and its group could go on with, without their primary.
func (s Survey) Costs(ctx context.Context, name string) (costs inventory.Promotion, err error) {
	t, err := s.look(ctx, false)
	if err != nil {
		return costs, err
	}
	pv, err := s.PVs.Get(name)
	if err != nil {
		return costs, err
	}
	group, risks := lifecycle.GroupOf(&t.View, volume.Name(pv)), t.risks()
	var names []string
	for _, r := range group {
		names, costs.Peer = append(names, r.Name), r.Primary()
		primary, member := t.Peers[r.Primary()]
		costs.Away, costs.Removed = !primary.Alive, !member
		costs.Unfenced = costs.Unfenced || (r.Wait || r.Pinned) && costs.Away
		costs.Lenient = costs.Lenient || r.Lenient()
		if live := t.folders[r.Claim]; costs.Away && live.Peer == r.Primary() && slices.Contains(r.Stopped, live.Peer) {
			costs.Unpaused = append(costs.Unpaused, live.Path)
		}
		if risk := risks[r.Name]; risk.Waits {
			costs.Waits = risk.What
		}
	}
	heads := map[string]map[string]lifecycle.Position{}
	for peer, is := range t.Peers {
		if is.Alive && !is.Witness {
			ctx, cancel := context.WithTimeout(ctx, quick)
			report, err := s.Copier.Heads(ctx, peer, names)
			cancel()
			if err == nil { // else it could not be promoted either
				heads[peer] = report.Heads
			}
		}
	}
	for _, r := range group {
		for _, peer := range r.InSync {
			is, member := t.Peers[peer]
			if _, answered := heads[peer]; member && !answered &&
				!slices.ContainsFunc(costs.Silent, func(c inventory.Copy) bool { return c.Peer == peer }) {
				costs.Silent = append(costs.Silent, inventory.Copy{Peer: peer, Away: !is.Alive})
			}
		}
		i := slices.IndexFunc(t.volumes, func(pv *v1.PersistentVolume) bool { return volume.Name(pv) == r.Name })
		v := inventory.PromotedVolume{Name: t.volumes[i].Name, Claim: r.Claim, Alias: alias.OfVolume(t.volumes[i])[r.Claim]}
		for peer, has := range heads {
			if r.Usable(has[r.Name]) {
				c := recordedCopy(r, peer)
				c.At = takenAt(has[r.Name])
				v.Copies = append(v.Copies, c)
			}
		}
		newer := t.inventories[r.Primary()].Health[r.Name].Newer
		slices.SortFunc(v.Copies, func(a, b inventory.Copy) int {
			if x, y := slices.Index(newer, a.Peer), slices.Index(newer, b.Peer); (x < 0) != (y < 0) {
				return y - x // a disk that was rolled back may have later snapshots of older data
			}
			if x, y := slices.Index(r.Damaged, a.Peer), slices.Index(r.Damaged, b.Peer); (x < 0) != (y < 0) {
				return x - y // the whole one first
			}
			if a.Synchronous != b.Synchronous { // its journal has more than any snapshot
				return map[bool]int{true: -1, false: 1}[a.Synchronous]
			}
			return cmp.Or(heads[b.Peer][r.Name].Compare(heads[a.Peer][r.Name]), cmp.Compare(a.Peer, b.Peer))
		})
		costs.Volumes = append(costs.Volumes, v)
	}
	return costs, nil
}
