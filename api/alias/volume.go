package alias

import (
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Annotation of a PersistentVolume has the [Claim.Source] of its claim, if that has an alias. The leader keeps it current,
// so that who works on a volume can name its claim without reading it.
const Annotation = "rookery.io/claim-alias"

// OfVolume is the Set with the claim of a volume.
func OfVolume(pv *v1.PersistentVolume) Set {
	ref, source := pv.Spec.ClaimRef, pv.Annotations[Annotation]
	if ref == nil || source == "" {
		return nil
	}
	return Set{ref.Namespace + "/" + ref.Name: ref.Namespace + "/" + source}
}

// ClaimOf names the claim that a volume must have, as [Set.In] does. From the namespace "" that is [Set.Name].
func ClaimOf(pv *v1.PersistentVolume, from string) string {
	return OfVolume(pv).In(from, pv.Spec.ClaimRef.Namespace+"/"+pv.Spec.ClaimRef.Name)
}

// Annotate sets or removes the [Annotation] of a volume that has a claim.
func (s Set) Annotate(pv *v1.PersistentVolume) {
	ref := pv.Spec.ClaimRef
	if source, has := strings.CutPrefix(s[ref.Namespace+"/"+ref.Name], ref.Namespace+"/"); has {
		metav1.SetMetaDataAnnotation(&pv.ObjectMeta, Annotation, source)
	} else {
		delete(pv.Annotations, Annotation)
	}
}
