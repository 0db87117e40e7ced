package volume

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

const (
	// SizeLimitAnnotation of a claim, with the value NoSizeLimit, lets its volume grow as far as the disk allows. The
	// claim's request is only nominal then. Its PersistentVolume follows the claim, also when that loses it.
	SizeLimitAnnotation = "rookery.io/size-limit"
	NoSizeLimit         = "none"
)

// Unlimited tells whether a claim or a PersistentVolume has no size limit.
func Unlimited(object metav1.Object) bool {
	return object.GetAnnotations()[SizeLimitAnnotation] == NoSizeLimit
}

// SetUnlimited takes the size limit from a claim or a PersistentVolume, or gives it back.
func SetUnlimited(meta *metav1.ObjectMeta, unlimited bool) {
	if delete(meta.Annotations, SizeLimitAnnotation); unlimited {
		metav1.SetMetaDataAnnotation(meta, SizeLimitAnnotation, NoSizeLimit)
	}
}
