package volume

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

const (
	// StateAnnotation of a replicated PersistentVolume is its [lifecycle.State], as JSON.
	StateAnnotation = "rookery.io/volume-state"
	// PromoteAnnotation asks for a volume that waits to go on from the copy of a peer, however old that is.
	PromoteAnnotation = "rookery.io/volume-promote"
	// RestoreAnnotation asks for a volume to go on from kept data, as soon as no pod uses it: see [RestoreWord].
	RestoreAnnotation = "rookery.io/volume-restore"
	// UnattendedAnnotation has [lifecycle.Record.Unattended].
	UnattendedAnnotation = "rookery.io/volume-unattended"
)

// RestoreWord is the value of a [RestoreAnnotation]; "": there is none.
func RestoreWord(from lifecycle.Source) string {
	if from.Name == "" {
		return ""
	}
	return strings.Join([]string{from.Peer, from.Name, from.Snapshot, from.With}, "/")
}

// RecordOf reads a PersistentVolume of ours, with its claim; nil: it has none.
func RecordOf(pv *v1.PersistentVolume, claim *v1.PersistentVolumeClaim) lifecycle.Record {
	notes := pv.Annotations
	r := lifecycle.Record{
		Name: Name(pv), Version: pv.ResourceVersion, Copies: Copies(pv), Wanted: Wanted(pv), Every: Every(pv),
		Pool: named(Pool(pv)), Preferred: PreferredPool(pv),
		Made: notes[MadeAnnotation] != "", Awaiting: notes[AwaitsAnnotation] != "", Ending: Ends(pv),
		Importing: AwaitsImport(pv), Abandoned: Abandoned(pv),
		Target: notes[TargetAnnotation], Promote: notes[PromoteAnnotation], Unattended: notes[UnattendedAnnotation],
		About: lifecycle.About{
			Size: Size(pv), Local: Kind(pv) == KindLocal, KeepDeleted: lifecycle.KeepDeleted,
			Retain: pv.Spec.PersistentVolumeReclaimPolicy != v1.PersistentVolumeReclaimDelete,
		},
	}
	r.Source.Name, r.Source.Snapshot = Source(pv)
	if words := strings.Split(notes[RestoreAnnotation], "/"); len(words) == 4 {
		r.Restore = lifecycle.Source{Peer: words[0], Name: words[1], Snapshot: words[2], With: words[3]}
	}
	var own *v1.PersistentVolumeClaim
	if ref := pv.Spec.ClaimRef; ref != nil {
		r.Claim = ref.Namespace + "/" + ref.Name
		r.Alias = alias.Quote(alias.OfVolume(pv)[r.Claim])
		if claim != nil && (ref.UID == "" || ref.UID == claim.UID) {
			own = claim
			readClaim(&r, claim)
		}
	}
	readState(&r, Home(pv), notes)
	readSynchrony(&r, pv, own)
	return r
}

// readState reads the epochs of a volume. Versions without them change only its home and the snapshot with which that
// begins: then that is one more epoch.
func readState(r *lifecycle.Record, home string, notes map[string]string) {
	if !r.Made || r.Local {
		r.History = []lifecycle.Epoch{{Primary: home}}
		return
	}
	now := lifecycle.Epoch{Number: 1, Primary: home, From: lifecycle.Position{Snapshot: notes[FromAnnotation]}}
	var err error
	if r.State, err = decodeState(notes[StateAnnotation]); err != nil || len(r.History) == 0 {
		// Peers that have later epochs say so: nothing is lost if the annotation is.
		r.State = lifecycle.State{History: []lifecycle.Epoch{now}, Unwatched: true}
	} else if last := r.Epoch(); last.Primary != home || last.From.Snapshot != now.From.Snapshot {
		now.Number, now.From.Epoch = last.Number+1, last.Number
		r.History, r.Unwatched, r.Pinned, r.Joint = append(r.History, now), true, false, nil
		r.Synchronous, r.Mirrors = "", nil
	}
	if r.Unwatched {
		r.InSync = r.Copies
	}
	r.InSync = slices.DeleteFunc(slices.Clone(r.InSync), func(peer string) bool { return !slices.Contains(r.Copies, peer) })
}

// WriteRecord changes a replicated PersistentVolume to what a record says.
func WriteRecord(pv *v1.PersistentVolume, r lifecycle.Record) error {
	writePlaces(&pv.ObjectMeta, r)
	annotate(&pv.ObjectMeta, TargetAnnotation, r.Target)
	annotate(&pv.ObjectMeta, PromoteAnnotation, r.Promote)
	annotate(&pv.ObjectMeta, RestoreAnnotation, RestoreWord(r.Restore))
	if !r.Made {
		return nil
	}
	state, err := encodeState(r.State)
	annotate(&pv.ObjectMeta, MadeAnnotation, "true")
	annotate(&pv.ObjectMeta, StateAnnotation, string(state))
	return err
}

func writePlaces(meta *metav1.ObjectMeta, r lifecycle.Record) {
	metav1.SetMetaDataAnnotation(meta, HomeAnnotation, r.Primary())
	metav1.SetMetaDataAnnotation(meta, CopiesAnnotation, strings.Join(r.Copies, ","))
	if r.Made {
		annotate(meta, FromAnnotation, r.Epoch().From.Snapshot)
	}
}

// annotate sets an annotation; "": there is none.
func annotate(meta *metav1.ObjectMeta, key, value string) {
	if delete(meta.Annotations, key); value != "" {
		metav1.SetMetaDataAnnotation(meta, key, value)
	}
}

// RecordOfContent reads a snapshot that a user keeps; ok is false if it is not ours. It has one epoch for ever, and is
// unsaved until its status says that it can be used.
func RecordOfContent(content *snapshotv1.VolumeSnapshotContent) (r lifecycle.Record, ok bool) {
	pv := OfContent(content)
	if pv == nil {
		return r, false
	}
	r = RecordOf(pv, nil)
	r.Frozen, r.KeepDeleted, r.Made = true, 0, Home(pv) != "" && pv.Annotations[FromAnnotation] != ""
	r.Claim = content.Spec.VolumeSnapshotRef.Namespace + "/" + content.Spec.VolumeSnapshotRef.Name
	readState(&r, Home(pv), map[string]string{FromAnnotation: pv.Annotations[FromAnnotation]})
	r.Unsaved = r.Made && (content.Status == nil || content.Status.ReadyToUse == nil || !*content.Status.ReadyToUse)
	return r, true
}

// WriteContent changes a snapshot that a user keeps to what a record says.
func WriteContent(content *snapshotv1.VolumeSnapshotContent, r lifecycle.Record) {
	writePlaces(&content.ObjectMeta, r)
	annotate(&content.ObjectMeta, WantedAnnotation, strconv.Itoa(r.Wanted))
	annotate(&content.ObjectMeta, PoolAnnotation, r.Pool)
	annotate(&content.ObjectMeta, SizeAnnotation, strconv.FormatInt(r.Size, 10))
}

// SortRecords brings records into the order of a [lifecycle.View]. Of several for the same data one counts: if possible,
// one that is not being deleted.
func SortRecords(all []lifecycle.Record) []lifecycle.Record {
	ending := func(r lifecycle.Record) string { return strconv.FormatBool(r.Ending) }
	slices.SortFunc(all, func(a, b lifecycle.Record) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(ending(a), ending(b)), cmp.Compare(a.Claim, b.Claim))
	})
	return slices.CompactFunc(all, func(a, b lifecycle.Record) bool { return a.Name == b.Name })
}
