package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// ArchiveAnnotation is on a PersistentVolume that gets or got its files from a backup. It has the checksum of their
// archive, [backup.Volume.Sum].
const ArchiveAnnotation = "rookery.io/restored-archive"

// volumeStep is what a claim's volume needs. The claim is created first and names the volume, so a restore that was
// interrupted in between finds the name, and leaves no volume that nobody has.
type volumeStep struct {
	name   string
	create *v1.PersistentVolume // without its claim; nil: it is there
	rebind bool                 // it was retained, and names the deleted claim
	files  string               // the volume of the backup whose files it gets; "": none
}

// claim completes the step of a claim. live is the one that the cluster has; nil: none.
func (p *planner) claim(ctx context.Context, s *Step, live *unstructured.Unstructured) error {
	was, _ := field(s.old, "spec", "volumeName").(string)
	old := p.from.volumes[was]
	if old != nil && claimref.Taken(old, s.old) { // it only named another claim's
		old, was = nil, ""
	}
	if old == nil { // it had no volume yet
		if was != "" && live == nil {
			return p.withoutFiles(s, "its PersistentVolume was gone")
		}
		return nil
	}
	name := "pvc-" + string(uuid.NewUUID()) // the deleted claim's files may still be on the peers, under the old name
	var now *v1.PersistentVolume
	if live != nil {
		var err error
		name, _ = field(live, "spec", "volumeName").(string)
		if now, err = p.liveVolume(ctx, name); err != nil {
			return err
		}
	}
	begun := live != nil && live.GetAnnotations()[fromAnnotation] == p.plan.from && name != "" &&
		field(live, "status", "phase") == string(v1.ClaimPending)
	saved := p.from.saved(was)
	switch {
	case saved == nil || saved.Lacks != "":
		if live != nil && !begun {
			return p.keptWithoutFiles(s, saved)
		}
		return p.formerVolume(ctx, s, old, saved)
	case live == nil || begun && now == nil:
		if doubt := saved.Doubt(); doubt != "" {
			p.plan.Warnings = append(p.plan.Warnings, doubt+": prefer an earlier or a later backup")
		}
		if flaw := saved.Flaw(); flaw != "" {
			p.plan.Warnings = append(p.plan.Warnings, flaw)
		}
		if at := folder.StatusOf(s.old); at.Peer != "" && p.request.As == "" {
			p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("claim %s was the live folder %q on %s, and comes back "+
				"detached: run `rookery compose up -d --folders=live` in its project afterwards",
				alias.InProject(s.object), at.Path, at.Peer))
		}
		return p.newVolume(s, old, saved, name)
	case now != nil && !claimref.Taken(now, live) && now.Annotations[volume.AwaitsAnnotation] != "" &&
		(now.Name == was || filledFrom(now, saved)):
		s.Action, s.Note, s.volume = Resume, size(saved)+" of files", &volumeStep{name: name, files: was}
	case now != nil && filledFrom(now, saved):
		s.Note = "it was restored from this backup already"
	case live.GetUID() == s.old.GetUID(), name == was && s.Name == s.old.GetName(): // or its kept data was restored
		s.Note = "its data stays as it is"
		p.plan.Intact = append(p.plan.Intact, s.old.GetName())
	default:
		s.Note = "it is not the claim that was saved, and its data stays as it is"
		p.plan.Occupied = append(p.plan.Occupied, s.old.GetName())
	}
	return p.warnIfLost(ctx, s, now)
}

// warnIfLost tells of a claim that stays although its local volume has gone with its peer. pv may be nil.
func (p *planner) warnIfLost(ctx context.Context, s *Step, pv *v1.PersistentVolume) error {
	if pv == nil || s.Action != Keep || volume.Kind(pv) != volume.KindLocal || volume.Home(pv) == "" {
		return nil
	}
	home := volume.Home(pv)
	switch _, err := p.Client.CoreV1().Nodes().Get(ctx, home, metav1.GetOptions{}); {
	case apierrors.IsNotFound(err):
		s.Note = "its files were on " + home
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("claim %s has no files: they were on %s, which was removed. "+
			"To get those of the backup under this name, delete the claim, and restore again", alias.InProject(s.object), home))
	case err != nil:
		return fmt.Errorf("read node %s, which has the files of claim %s: %w", home, alias.InProject(s.object), err)
	}
	return nil
}

func filledFrom(pv *v1.PersistentVolume, saved *backup.Volume) bool {
	return pv.Annotations[ArchiveAnnotation] == saved.Sum
}

func size(v *backup.Volume) string { return units.BytesSize(float64(v.Bytes)) }

// liveVolume is nil if the cluster has none of that name.
func (p *planner) liveVolume(ctx context.Context, name string) (*v1.PersistentVolume, error) {
	if name == "" {
		return nil, nil
	}
	pv, err := p.Client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for volume %s: %w", name, err)
	}
	return pv, nil
}

// newVolume plans a volume like old, which waits for the files in the backup.
func (p *planner) newVolume(s *Step, old *v1.PersistentVolume, saved *backup.Volume, name string) error {
	if old.Spec.CSI == nil {
		return &obstacle{fmt.Errorf("the backup is damaged: volume %s has files, and is not managed by Rookery",
			old.Name)}
	}
	home, pool := p.request.Peer, volume.Pool(old)
	suited := slices.DeleteFunc(slices.Clone(p.peers), func(peer string) bool {
		return home != "" && peer != home ||
			slices.ContainsFunc(p.nodes, func(n v1.Node) bool { return n.Name == peer && !volume.Takes(&n, pool) })
	})
	if len(suited) == 0 && len(p.peers) > 0 { // its disk may be why it is restored
		p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("claim %s was in the pool %s, which its peer does not have "+
			"or cannot use: it is restored into the default pool, unless you first run `rookery pools add`", alias.InProject(s.object), pool))
		suited, pool = p.peers, volume.DefaultPool
	}
	switch {
	case home != "":
	case slices.Contains(suited, volume.Home(old)):
		home = volume.Home(old)
	case len(suited) > 0:
		home = suited[0]
	default:
		return errors.New("no peer takes pods, so none can get a volume: `rookery status` says why")
	}
	claim := &v1.PersistentVolumeClaim{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(s.object.Object, claim); err != nil {
		return fmt.Errorf("read claim %s: %w", alias.InProject(s.object), err)
	}
	claim.Spec.Selector = nil
	if wanted := claim.Spec.Resources.Requests.Storage(); wanted.Cmp(*old.Spec.Capacity.Storage()) < 0 {
		claim.Spec.Resources.Requests = old.Spec.Capacity
	}
	pv, err := volume.Provision(claim, volume.ClassOf(old), home, nil)
	if err != nil {
		return &obstacle{fmt.Errorf("make a volume for claim %s: %w", alias.InProject(s.object), err)}
	}
	pv.Name, pv.Spec.CSI.VolumeHandle, pv.Labels = name, name, old.Labels
	volume.SetPool(pv, pool)
	volume.Await(pv, home)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, ArchiveAnnotation, saved.Sum)
	s.Note = fmt.Sprintf("%s of files, in a new volume on %s", size(saved), home)
	return s.bind(&volumeStep{name: name, create: pv, files: old.Name})
}

// formerVolume plans for a claim whose files are not in the backup: its volume may have outlived it.
func (p *planner) formerVolume(ctx context.Context, s *Step, old *v1.PersistentVolume, saved *backup.Volume) error {
	now, err := p.liveVolume(ctx, old.Name)
	if err != nil {
		return err
	}
	retains := func(pv *v1.PersistentVolume) bool {
		return pv.Spec.PersistentVolumeReclaimPolicy == v1.PersistentVolumeReclaimRetain
	}
	switch {
	case s.Name != s.old.GetName():
	case now != nil && retains(now) && now.DeletionTimestamp == nil && freeFor(now, s.old):
		s.Note = "with its retained volume " + now.Name + ", as that is now"
		return s.bind(&volumeStep{name: now.Name, rebind: true})
	case now == nil && retains(old) && volume.Name(old) == "": // it only says where the files are, such as on NFS
		pv := &v1.PersistentVolume{Spec: *old.Spec.DeepCopy(),
			ObjectMeta: metav1.ObjectMeta{Name: old.Name, Labels: old.Labels, Annotations: old.Annotations}}
		s.Note = "with PersistentVolume " + old.Name + ", whose files are outside of the cluster"
		return s.bind(&volumeStep{name: pv.Name, create: pv})
	case now == nil && nas.Holds(old) && s.Action != Keep && !p.request.EmptyVolumes:
		pv := &v1.PersistentVolume{Spec: *old.Spec.DeepCopy(),
			ObjectMeta: metav1.ObjectMeta{Name: old.Name, Labels: old.Labels, Annotations: old.Annotations}}
		pv.Spec.PersistentVolumeReclaimPolicy = v1.PersistentVolumeReclaimRetain // another cluster may still use it
		s.Note = "with PersistentVolume " + old.Name + ", whose files are on a NAS: if its directory was archived there, rename it back"
		return s.bind(&volumeStep{name: pv.Name, create: pv})
	}
	if s.Action == Keep {
		return nil
	}
	if volume.AwaitsImport(old) {
		s.Note = "it had no files yet, and waits for an import"
		return nil
	}
	if nas.Holds(old) && !p.request.EmptyVolumes {
		return &obstacle{fmt.Errorf("the files of claim %s are on a NAS, and in no backup: restore it under its own name "+
			"when its PersistentVolume %s is gone, or create it empty with --empty-volumes", alias.InProject(s.old), old.Name)}
	}
	return p.withoutFiles(s, whyNoFiles(saved))
}

// freeFor tells whether no other claim than one of that name has a volume.
func freeFor(pv *v1.PersistentVolume, claim *unstructured.Unstructured) bool {
	ref := pv.Spec.ClaimRef
	return ref == nil || ref.Namespace == claim.GetNamespace() && ref.Name == claim.GetName()
}

func whyNoFiles(saved *backup.Volume) string {
	if saved == nil {
		return "they were not saved"
	}
	return saved.Lacks
}

func (p *planner) withoutFiles(s *Step, why string) error {
	if !p.request.EmptyVolumes {
		return &obstacle{fmt.Errorf("the files of claim %s are not in this backup (%s): "+
			"use one that was saved with --volumes, or create the claim empty with --empty-volumes", alias.InProject(s.old), why)}
	}
	s.Note = "EMPTY: its files are not in the backup"
	remove(s.object, []string{"spec"}, "dataSource", "dataSourceRef")
	remove(s.object, []string{"metadata", "annotations"}, volume.ImportAnnotation, volume.KeptAnnotation) // or no pod would get it
	return nil
}

// keptWithoutFiles: who asks for this one claim wants its data, and must not be told that all is well.
func (p *planner) keptWithoutFiles(s *Step, saved *backup.Volume) error {
	if s.Note = "its files are not in the backup"; p.request.Claim == "" || p.request.EmptyVolumes {
		return nil
	}
	return &obstacle{fmt.Errorf("claim %s exists, and its files are not in this backup (%s): "+
		"use one that was saved with --volumes", alias.InProject(s.object), whyNoFiles(saved))}
}

// bind has a claim name its volume.
func (s *Step) bind(v *volumeStep) error {
	if s.volume = v; s.Action == Keep {
		s.Action = Resume
	}
	remove(s.object, []string{"spec"}, "dataSource", "dataSourceRef")
	return unstructured.SetNestedField(s.object.Object, v.name, "spec", "volumeName")
}
