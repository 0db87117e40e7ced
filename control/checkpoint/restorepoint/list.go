package restorepoint

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
)

// Saved is all earlier data that a site has, of some namespaces.
type Saved struct {
	Snapshots   []snapshotv1.VolumeSnapshot
	Contents    []snapshotv1.VolumeSnapshotContent
	Checkpoints []*checkpoint.Checkpoint
	Kept        []inventory.Kept
	Backups     []BackupFile
	Lacking     map[string][]string // see [inventory.KeptData]
}

// BackupFile is a backup with the claims whose files it has, as NAMESPACE/NAME.
type BackupFile struct {
	Name, Place string
	Made        time.Time
	Scheduled   bool
	Claims      []string
	Unsettled   []string // those that were saved during an update or a restore
}

// unsettled is the reason of a backup's data that was saved so.
const unsettled = "unsettled"

// Points returns the restore points, the newest first. The snapshots of a Checkpoint are listed only as that.
func (s Saved) Points() []Point {
	var all points
	s.addSnapshots(&all)
	for _, k := range s.Kept {
		if k.Claim != "" && k.Kind != rewind.KindSnapshot {
			p := Point{Kind: Kept, Name: k.ID, At: *cmp.Or(k.At, &k.Since), SetAside: k.Since, Reason: keptReason(k)}
			all.add(p, k, nil)
		}
	}
	for _, b := range s.Backups {
		for _, claim := range b.Claims {
			data := inventory.Kept{Kind: rewind.KindBackup, Name: b.Name, Claim: claim, Peers: []string{b.Place}}
			if slices.Contains(b.Unsettled, claim) {
				data.Reason = unsettled
			}
			all.add(Point{Kind: Backup, Name: b.Name, At: b.Made, Reason: madeBy(b.Scheduled)}, data, nil)
		}
	}
	slices.SortFunc(all, func(a, b Point) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return all
}

type points []Point

// add notes the data of one claim in a point, which is given without its namespace and with its bare name.
// lacking are those of the data's peers that do not have it.
func (all *points) add(p Point, data inventory.Kept, lacking []string) {
	namespace, claim, _ := strings.Cut(data.Claim, "/")
	p.Namespace, p.Name, p.Data = namespace, p.Kind+"/"+p.Name, map[string]inventory.Kept{}
	i := slices.IndexFunc(*all, func(other Point) bool { return other.Name == p.Name && other.Namespace == namespace })
	if i < 0 {
		i, *all = len(*all), append(*all, p)
	}
	to := &(*all)[i]
	if to.Data[claim] = data; p.At.After(to.At) {
		to.At = p.At
	}
	to.Claims = slices.Sorted(maps.Keys(to.Data))
	has := slices.DeleteFunc(slices.Clone(data.Peers), func(peer string) bool { return slices.Contains(lacking, peer) })
	to.Places = slices.Compact(slices.Sorted(slices.Values(slices.Concat(to.Places, has))))
}

func (s Saved) addSnapshots(all *points) {
	contents := map[types.UID]*snapshotv1.VolumeSnapshotContent{}
	for i := range s.Contents {
		contents[s.Contents[i].Spec.VolumeSnapshotRef.UID] = &s.Contents[i]
	}
	for _, v := range s.Snapshots {
		claim := cmp.Or(v.Spec.Source.PersistentVolumeClaimName, new("from-"+v.Name)) // one of a retained content has none
		if contents[v.UID] == nil || v.DeletionTimestamp != nil {
			continue
		}
		r, ours := volume.RecordOfContent(contents[v.UID])
		if !ours || !r.Made || r.Ending {
			continue
		}
		data := inventory.Kept{
			Kind: rewind.KindSnapshot, Claim: v.Namespace + "/" + *claim, Name: r.Name, Snapshot: r.Epoch().From.Snapshot,
			Peers: append([]string{r.Primary()}, r.Copies...), Size: r.Size, Bytes: r.Size, Pool: r.Pool,
		}
		for _, k := range s.Kept { // for a claim that has to be created again
			if k.Claim == data.Claim {
				data.Manifest = cmp.Or(k.Manifest, data.Manifest)
			}
		}
		if p, listed := s.pointOf(&v); listed {
			all.add(p, data, s.Lacking[r.Name])
		}
	}
}

// pointOf is the point that a VolumeSnapshot belongs to. That of a Checkpoint which is not taken belongs to none.
func (s Saved) pointOf(v *snapshotv1.VolumeSnapshot) (_ Point, listed bool) {
	for _, cp := range s.Checkpoints {
		if metav1.IsControlledBy(v, cp) {
			named := slices.ContainsFunc(cp.Status.Volumes, func(of checkpoint.Volume) bool { return of.Snapshot == v.Name })
			return Point{Kind: Checkpoint, Name: cp.Name, At: cp.Status.TakenAt.Time, Reason: updateOf(cp)},
				named && (cp.Restorable() || cp.Restored())
		}
	}
	// The status has the time of the last change in the data, which for an idle volume is long before the snapshot.
	p := Point{Kind: Snapshot, Name: v.Name, At: v.CreationTimestamp.Time, Reason: madeBy(v.Labels[volume.ScheduledLabel] != "")}
	if v.Labels[folder.RecentLabel] != "" {
		p.Reason = "automatic"
	} else if v.Labels[folder.ReplacedLabel] != "" {
		p.Reason = "before a file was restored"
	} else if v.Labels[folder.SnapshotLabel] != "" {
		p.Reason = "before compose up"
	}
	if v.Status != nil && v.Status.CreationTime != nil && v.Status.CreationTime.After(p.At) {
		p.At = v.Status.CreationTime.Time
	}
	return p, true
}

func madeBy(schedule bool) string {
	if schedule {
		return "scheduled"
	}
	return "on request"
}

func updateOf(cp *checkpoint.Checkpoint) string {
	if cp.Spec.By == "" && len(cp.Spec.Workloads) > 0 {
		return "before an update of " + strings.ToLower(cp.Spec.Workloads[0].Kind) + "/" + cp.Spec.Workloads[0].Name
	}
	return "before an update by " + cmp.Or(cp.Spec.By, "hand")
}

func keptReason(k inventory.Kept) string {
	return cmp.Or(map[string]string{
		lifecycle.Deleted: "the claim was deleted", lifecycle.Diverged: "left behind by a failover",
		lifecycle.Replaced: "replaced by a restore", lifecycle.Retained: "retained after its deletion",
		lifecycle.Unsynced: "left behind by a failover, with writes that were never synced",
	}[k.Reason], k.Reason)
}

// Having returns the points that have one of some claims; nil stands for any claim.
func Having(all []Point, claims []string) []Point {
	return slices.DeleteFunc(append([]Point{}, all...), func(p Point) bool {
		return claims != nil && !slices.ContainsFunc(claims, p.has)
	})
}

func (p Point) has(claim string) bool { return slices.Contains(p.Claims, claim) }
