package compose

import (
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
)

// The annotations of a project's claims.
const (
	// FilledAnnotation has the fingerprint that the source had when the claim was filled from it.
	FilledAnnotation = "compose.rookery.io/filled"
	// FollowingPrefix begins the [FilledAnnotation] of a single file whose edits are sent to its claim.
	FollowingPrefix = "content-"
	// DirectoryAnnotation identifies the project's directory from which the claim was filled, also after a rename.
	DirectoryAnnotation = "compose.rookery.io/directory"
	// VolumeLabelsAnnotation has the labels of a volume, as JSON.
	VolumeLabelsAnnotation = "compose.rookery.io/volume-labels"
)

// AnonymousPrefix begins the name of each volume of a pod that is an anonymous volume of one of its own containers.
const AnonymousPrefix = "anonymous-"

// ClaimedFile is the name of the only file in a claim of the kind [alias.File].
const ClaimedFile = "file"

// Disposable tells whether `down --volumes` deletes a claim. As in Docker, it spares bind mounts and external volumes.
func Disposable(claim *v1.PersistentVolumeClaim) bool {
	kind := claim.Labels[alias.KindLabel]
	return kind == alias.Named || kind == alias.Anonymous
}
