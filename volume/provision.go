package volume

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/internal/duration"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

const (
	// kindParameter of a StorageClass says how its volumes are kept: see [ClassKind].
	kindParameter = "kind"
	// KindLocal volumes are directories of one machine and stay there. KindReplicated ones are copied to
	// other machines, and follow their pod.
	KindLocal, KindReplicated = "local", "replicated"
	// copiesParameter says on how many other machines a replicated volume has copies.
	copiesParameter = "copies"
	// everyParameter says how often a replicated volume is copied, if it has changed: EveryMin at least.
	everyParameter = "every"
	EveryMin       = 10 * time.Second
	defaultCopies  = 1
)

// Origin is what a new volume begins with.
type Origin struct {
	What     string               // in the words of who wrote the claim: "VolumeSnapshot monday"
	Volume   *v1.PersistentVolume // a replicated one, or that of a snapshot ([OfContent])
	Snapshot string               // its ID; "": the files as they are when the new volume is made
}

// Provision is the PersistentVolume for a claim on a node, which has the origin. nil: it begins empty. An error is
// why there can be none, in the words of who wrote the claim or the class.
func Provision(claim *v1.PersistentVolumeClaim, class *storagev1.StorageClass, node string, origin *Origin) (*v1.PersistentVolume, error) {
	if err := errors.Join(possible(claim, class), origin.fits(claim, class)); err != nil {
		return nil, err
	}
	reclaim := v1.PersistentVolumeReclaimDelete
	if class.ReclaimPolicy != nil {
		reclaim = *class.ReclaimPolicy
	}
	pv := newVolume("pvc-"+string(claim.UID), claim, class.Name, reclaim)
	if ClassKind(class) == KindReplicated {
		pv.Spec.CSI.VolumeAttributes = replicatedAttributes(class)
	}
	if SetPool(pv, PoolFor(claim, class, nil)); Kind(pv) == KindReplicated {
		pv.Annotations[HomeAnnotation] = node
		if origin != nil {
			pv.Annotations[SourceAnnotation] = strings.TrimSuffix(Name(origin.Volume)+"/"+origin.Snapshot, "/")
			// To the others that have it, only what is written from now on has to be sent.
			others := slices.DeleteFunc(append([]string{Home(origin.Volume)}, Copies(origin.Volume)...), func(peer string) bool { return peer == node })
			pv.Annotations[CopiesAnnotation] = strings.Join(others, ",")
		}
		return pv, nil
	}
	pv.Spec.NodeAffinity = only(node)
	return pv, nil
}

func newVolume(name string, claim *v1.PersistentVolumeClaim, class string, reclaim v1.PersistentVolumeReclaimPolicy) *v1.PersistentVolume {
	pv := &v1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{provisionedBy: Driver}, Finalizers: []string{FilesFinalizer}},
		Spec: v1.PersistentVolumeSpec{
			AccessModes: claim.Spec.AccessModes, VolumeMode: new(v1.PersistentVolumeFilesystem), StorageClassName: class, PersistentVolumeReclaimPolicy: reclaim,
			Capacity:               v1.ResourceList{v1.ResourceStorage: claim.Spec.Resources.Requests[v1.ResourceStorage]},
			PersistentVolumeSource: v1.PersistentVolumeSource{CSI: &v1.CSIPersistentVolumeSource{Driver: Driver, VolumeHandle: name}},
			ClaimRef:               &v1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
		},
	}
	SetUnlimited(&pv.ObjectMeta, Unlimited(claim))
	alias.Alone(claim).Annotate(pv)
	if claim.Annotations[PoolAnnotation] == "" {
		annotate(&pv.ObjectMeta, PreferredPoolAnnotation, claim.Annotations[PreferredPoolAnnotation])
	}
	if name := claim.Spec.VolumeAttributesClassName; name != nil && *name != "" { // or they are not bound
		pv.Spec.VolumeAttributesClassName = name
	}
	return pv
}

// only keeps the pods of a volume on a node.
func only(node string) *v1.VolumeNodeAffinity {
	return &v1.VolumeNodeAffinity{Required: &v1.NodeSelector{NodeSelectorTerms: []v1.NodeSelectorTerm{{
		MatchExpressions: []v1.NodeSelectorRequirement{{Key: v1.LabelHostname, Operator: v1.NodeSelectorOpIn, Values: []string{node}}},
	}}}}
}

// CheckClass says why no claim of a StorageClass gets a volume; nil: they can, or the class is another provisioner's.
func CheckClass(class *storagev1.StorageClass) error {
	switch {
	case class.Provisioner == Driver:
		return possible(&v1.PersistentVolumeClaim{}, class)
	case nas.Drives(class.Provisioner) || nas.Instead(class.Provisioner) != "":
		return nas.CheckClass(class)
	case strings.Contains(strings.ToLower(class.Provisioner), "rookery"):
		return fmt.Errorf("StorageClass %s has the provisioner %q, and Rookery's is %s", class.Name, class.Provisioner, Driver)
	}
	return nil
}

// possible says what of a claim or its class cannot be had.
func possible(claim *v1.PersistentVolumeClaim, class *storagev1.StorageClass) error {
	kind := ClassKind(class)
	if kind != KindLocal && kind != KindReplicated {
		return fmt.Errorf("StorageClass %s has the kind %q: use %q or %q", class.Name, kind, KindLocal, KindReplicated)
	}
	for _, key := range slices.Sorted(maps.Keys(class.Parameters)) {
		if key == kindParameter {
			continue
		}
		if err := checkParameter("StorageClass "+class.Name, kind, key, class.Parameters[key]); err != nil {
			return err
		}
	}
	switch spec := claim.Spec; {
	case len(class.MountOptions) > 0:
		return fmt.Errorf("StorageClass %s has mountOptions (%s), which its volumes do not support: leave them out",
			class.Name, strings.Join(class.MountOptions, ","))
	case spec.VolumeMode != nil && *spec.VolumeMode == v1.PersistentVolumeBlock:
		return errors.New("volumeMode Block is not supported: use Filesystem")
	case spec.Selector != nil:
		return errors.New("a claim with a selector gets no new volume: it waits for a PersistentVolume with those labels")
	}
	return nil
}

// checkParameter says what is wrong with a parameter of a class, for volumes of a kind.
func checkParameter(class, kind, key, value string) error {
	switch {
	case key == poolParameter:
		if err := ValidPool(value); err != nil {
			return fmt.Errorf("%s: %w", class, err)
		}
	case kind != KindReplicated || key != copiesParameter && key != everyParameter && key != synchronousParameter:
		return fmt.Errorf("%s has the parameter %q, which volumes of the kind %s do not support", class, key, kind)
	case key == copiesParameter && value != "1" && value != "2":
		return fmt.Errorf("%s wants %q copies: use 1 or 2", class, value)
	case key == synchronousParameter:
		if _, err := ParseSynchrony(value); err != nil {
			return fmt.Errorf("%s has the parameter synchronous: %q: %w", class, value, err)
		}
	case key == everyParameter:
		if often, err := duration.Parse(value); err != nil || often < EveryMin {
			return fmt.Errorf("%s wants volumes copied every %q: write a duration such as 5m, %s at least", class, value, EveryMin)
		}
	}
	return nil
}

// fits says why a claim's volume cannot begin with it.
func (o *Origin) fits(claim *v1.PersistentVolumeClaim, class *storagev1.StorageClass) error {
	if o == nil {
		return nil
	}
	wanted, has := claim.Spec.Resources.Requests[v1.ResourceStorage], o.Volume.Spec.Capacity[v1.ResourceStorage]
	switch {
	case ClassKind(class) != KindReplicated:
		return fmt.Errorf("StorageClass %s has volumes of the kind local, which begin empty: "+
			"use the class replicated for a volume that is created from %s", class.Name, o.What)
	case wanted.Cmp(has) < 0 && !Unlimited(claim):
		return fmt.Errorf("%s needs a volume of %s, and the claim requests only %s: raise the request",
			o.What, has.String(), wanted.String())
	}
	return nil
}

// Classes are the StorageClasses that a cluster has from the start. `replicated` is for claims that name none.
func Classes() (all []*storagev1.StorageClass) {
	wait, grows, reclaim := storagev1.VolumeBindingWaitForFirstConsumer, true, v1.PersistentVolumeReclaimDelete
	for _, kind := range []string{KindReplicated, KindLocal} {
		all = append(all, &storagev1.StorageClass{
			ObjectMeta: metav1.ObjectMeta{Name: kind}, Provisioner: Driver, Parameters: map[string]string{kindParameter: kind},
			VolumeBindingMode: &wait, AllowVolumeExpansion: &grows, ReclaimPolicy: &reclaim,
		})
	}
	synchronous := all[0].DeepCopy()
	synchronous.Name, synchronous.Parameters[synchronousParameter] = SynchronousClass, string(lifecycle.Synchronous)
	all = append(all, synchronous)
	all[0].Annotations = map[string]string{"storageclass.kubernetes.io/is-default-class": "true"}
	return all
}
