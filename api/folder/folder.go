// Package folder is what `rookery compose` and the daemon both know of live folders: a directory or file of one machine
// that shows the data of a claim. Root on that machine registers it, through [Machine]. From then on, whoever may change
// the claim can have it attached and released. See docs/design/folders.md.
package folder

import (
	"crypto/rand"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

const (
	// StatusAnnotation of a claim has its folder's [Status], and RequestAnnotation the last [Request].
	StatusAnnotation, RequestAnnotation = "rookery.io/folder", "rookery.io/folder-request"
	// HiddenAnnotation of a claim, set to DeleteHidden by a person, has the folder's hidden files deleted once.
	HiddenAnnotation, DeleteHidden = "rookery.io/hidden-files", "delete"
	// Finalizer keeps a claim until its folder has its data.
	Finalizer = "rookery.io/folder"
	// SnapshotLabel of the restore point before an import has its claim's UID.
	SnapshotLabel = "rookery.io/folder-of"
	// RecentLabel of an automatic restore point has its claim's UID.
	RecentLabel = "rookery.io/recent-of"
	// MovedFromAnnotation of a PersistentVolume is the peer of its folder, if a person has moved the volume away from that.
	MovedFromAnnotation = "rookery.io/moved-from"
	// ReplacedLabel of the restore point before a single file was restored has its claim's UID.
	ReplacedLabel = "rookery.io/replaced-of"
	// SourcePrefix begins the source of a folder's volume in the table of mounts.
	SourcePrefix = "folder:"
	// Notice is the file that stands in a directory's place while that is attached and nothing is mounted on it.
	Notice = "ROOKERY-NOT-MOUNTED.txt"
)

// State says which side has the current data.
type State string

// The states.
const (
	Released  State = "released"  // the folder is an ordinary one
	Importing State = "importing" // so it is, and the volume has only a part of its changes
	Attached  State = "attached"  // the folder shows the volume
	Orphaned  State = "orphaned"  // the claim has no folder any more, and so no Peer
)

// Status is what a folder's machine says of it.
type Status struct {
	Peer  string `json:"peer"`
	Path  string `json:"path"`
	State State  `json:"state"`
	// Answers is the last request that was carried out, or has failed with Error, or was refused because of HeldBy.
	Answers Request `json:"answers,omitempty"`
	Error   string  `json:"error,omitempty"`
	HeldBy  string  `json:"heldBy,omitempty"` // a pod, as NAMESPACE/NAME
	// Stopped: the request is not tried again, because only the user can remove the cause of its Error.
	Stopped bool `json:"stopped,omitempty"`
	// Moving: a release takes the files out of the volume, or has, because the disk has no room for a copy.
	Moving bool `json:"moving,omitempty"`
	// Waiting tells of the operation that the next answer waits for.
	Waiting string `json:"waiting,omitempty"`
	// Kept are the paths of versions that have lost a conflict, and still exist.
	Kept []string `json:"kept,omitempty"`
	// Snapshot has what the volume held before the folder's changes were last imported.
	Snapshot string `json:"snapshot,omitempty"`
	// Hidden is about how many bytes the files from before `up` take below the mount; 0: few, or that is not known.
	Hidden int64 `json:"hidden,omitempty"`
}

// StatusOf is zero for a claim without a folder.
func StatusOf(claim metav1.Object) (s Status) {
	if json.Unmarshal([]byte(claim.GetAnnotations()[StatusAnnotation]), &s) != nil {
		return Status{} // the folder's machine, if there is one, writes it again
	}
	return s
}

// Set writes it to a claim.
func (s Status) Set(claim *v1.PersistentVolumeClaim) {
	text, _ := json.Marshal(s) // strings and numbers
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, StatusAnnotation, string(text))
}

// Request asks for a state. No two are equal.
type Request string

// NewRequest asks for [Attached] or [Released].
func NewRequest(want State) Request { return Request(string(want) + "/" + rand.Text()[:8]) }

// RequestOf is a claim's last one.
func RequestOf(claim metav1.Object) Request {
	return Request(claim.GetAnnotations()[RequestAnnotation])
}

// Wants is [Released] for the zero Request.
func (r Request) Wants() State {
	if strings.HasPrefix(string(r), string(Attached)) {
		return Attached
	}
	return Released
}

// Contains tells whether a clean path is dir, or is in it.
func Contains(dir, path string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// Overlap tells whether one of two clean paths contains the other.
func Overlap(a, b string) bool { return Contains(a, b) || Contains(b, a) }

// Binds tells whether a pod has a hostPath volume that overlaps a directory. Such a pod goes on seeing what it has got
// at its start, so the directory can be neither attached nor released. A mount of / is taken to be for monitoring,
// and one that [Reads] the directory gets its mounts.
func Binds(pod *v1.Pod, dir string) bool {
	return slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool {
		return v.HostPath != nil && v.HostPath.Path != "/" && Overlap(v.HostPath.Path, dir) && !Reads(pod, v, dir)
	}) && pod.Status.Phase != v1.PodSucceeded && pod.Status.Phase != v1.PodFailed
}

// Reads tells whether a volume of a pod is a directory above a path that is mounted whole and only for reading, as a
// backup does.
func Reads(pod *v1.Pod, v v1.Volume, path string) (reads bool) {
	if v.HostPath == nil || !Contains(v.HostPath.Path, filepath.Dir(path)) || !ptr.Deref(pod.Spec.HostUsers, true) {
		return false
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, m := range c.VolumeMounts {
			if m.Name != v.Name {
				continue
			}
			if !m.ReadOnly || m.SubPath+m.SubPathExpr != "" || ptr.Deref(m.MountPropagation, "") == v1.MountPropagationBidirectional {
				return false
			}
			reads = true
		}
	}
	return reads
}
