package compose

import (
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
)

// The label and the annotations of a project's claims.
const (
	// ClaimLabel says what a claim stands for: one of the kinds below.
	ClaimLabel = alias.KindLabel
	// SourceAnnotation has what the files call it: the name that Docker gives a named volume, SERVICE:PATH of an
	// anonymous one, or the path of a directory or file, relative to the project's directory.
	SourceAnnotation = alias.SourceAnnotation
	// FilledAnnotation has the fingerprint that the source had when the claim was filled from it.
	FilledAnnotation = "compose.rookery.io/filled"
	// FollowingPrefix begins the [FilledAnnotation] of a single file whose edits are sent to its claim.
	FollowingPrefix = "content-"
	// DirectoryAnnotation identifies the project's directory from which the claim was filled, also after a rename.
	DirectoryAnnotation = "compose.rookery.io/directory"
	// VolumeLabelsAnnotation has the labels of a volume, as JSON.
	VolumeLabelsAnnotation = "compose.rookery.io/volume-labels"
)

// The values of [ClaimLabel].
const (
	NamedClaim     = alias.Named
	AnonymousClaim = alias.Anonymous // also for a VOLUME of the image
	DirectoryClaim = alias.Directory // for a bind mount such as ./data
	FileClaim      = alias.File      // for a bind mount such as ./app.db
	CopyClaim      = alias.Copy      // for one version of a directory that is only read; it has nothing of a service's
)

// AnonymousPrefix begins the name of each volume of a pod that is an anonymous volume of one of its own containers.
const AnonymousPrefix = "anonymous-"

// ClaimedFile is the name of the only file in a claim of the kind [FileClaim].
const ClaimedFile = "file"

// Disposable tells whether `down --volumes` deletes a claim. As in Docker, it spares bind mounts and external volumes.
func Disposable(claim *v1.PersistentVolumeClaim) bool {
	kind := claim.Labels[ClaimLabel]
	return kind == NamedClaim || kind == AnonymousClaim
}
