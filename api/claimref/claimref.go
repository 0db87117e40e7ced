// Package claimref says which claims a pod uses. Beside those of its own namespace it may borrow one that another
// namespace lends to it, as projects do that mount one path. See docs/design/folders.md.
//
// A reference is read from a namespace: it is NAME for a claim in that one, and NAMESPACE/NAME for any claim.
package claimref

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/storage/ephemeral"
)

const (
	// LentAnnotation of a claim lists the other namespaces whose pods may use it, separated by commas.
	LentAnnotation = "rookery.io/lent-to"
	// driver is that of the inline CSI volume by which a pod names a borrowed claim, in the attribute.
	driver, attribute = "claims.rookery.io", "claim"
)

// Split resolves a reference.
func Split(ref, from string) (namespace, name string) {
	if namespace, name, ok := strings.Cut(ref, "/"); ok {
		return namespace, name
	}
	return from, ref
}

// Key resolves a reference to NAMESPACE/NAME.
func Key(ref, from string) string {
	namespace, name := Split(ref, from)
	return namespace + "/" + name
}

// Relative is the shortest reference to an object, such as a pod of a claim.
func Relative(object metav1.Object, from string) string {
	return strings.TrimPrefix(object.GetNamespace()+"/"+object.GetName(), from+"/")
}

// Source is a pod's volume for a reference. One with a namespace is borrowed.
func Source(ref string) v1.VolumeSource {
	if strings.Contains(ref, "/") {
		return v1.VolumeSource{CSI: &v1.CSIVolumeSource{Driver: driver, VolumeAttributes: map[string]string{attribute: ref}}}
	}
	return v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: ref}}
}

// Named is the inverse of [Source]; "" for any other volume, also an ephemeral one.
func Named(v *v1.Volume) string {
	if v.PersistentVolumeClaim != nil && !strings.Contains(v.PersistentVolumeClaim.ClaimName, "/") { // the API allows one
		return v.PersistentVolumeClaim.ClaimName
	}
	return Borrowed(v)
}

// Borrowed is NAMESPACE/NAME of the claim that a volume borrows; "": it borrows none.
func Borrowed(v *v1.Volume) string {
	if v.CSI == nil || v.CSI.Driver != driver || !strings.Contains(v.CSI.VolumeAttributes[attribute], "/") {
		return ""
	}
	return v.CSI.VolumeAttributes[attribute]
}

// Of is the claim behind a pod's volume, also an ephemeral one. The name is "" if there is none.
func Of(pod *v1.Pod, v *v1.Volume) (namespace, name string) {
	if v.Ephemeral != nil {
		return pod.Namespace, ephemeral.VolumeClaimName(pod, v)
	}
	return Split(Named(v), pod.Namespace)
}

// All returns the shortest references to a pod's claims.
func All(pod *v1.Pod, from string) (refs []string) {
	for i := range pod.Spec.Volumes {
		if namespace, name := Of(pod, &pod.Spec.Volumes[i]); name != "" {
			refs = append(refs, strings.TrimPrefix(namespace+"/"+name, from+"/"))
		}
	}
	return refs
}

// Uses tells whether a pod has one of these claims.
func Uses(pod *v1.Pod, from string, refs ...string) bool {
	own := All(pod, from)
	return slices.ContainsFunc(refs, func(ref string) bool { return slices.Contains(own, strings.TrimPrefix(ref, from+"/")) })
}

// Borrowers are the namespaces in a claim's [LentAnnotation].
func Borrowers(claim metav1.Object) []string {
	return strings.Fields(strings.ReplaceAll(claim.GetAnnotations()[LentAnnotation], ",", " "))
}

// Taken tells whether a volume belongs to another claim than this one. Whoever creates a claim can name any volume in
// it, also one of another namespace, so ask this before you follow the volumeName of a claim that may not be Bound.
func Taken(pv *v1.PersistentVolume, claim metav1.Object) bool {
	ref := pv.Spec.ClaimRef
	return ref != nil && ref.Name != "" &&
		(ref.Namespace != claim.GetNamespace() || ref.Name != claim.GetName() || ref.UID != "" && ref.UID != claim.GetUID())
}
