// Package checkpoint is the kind Checkpoint: the data of an application just before an update, with the versions that
// its workloads had then. It has the types, and the client by which an update arms, closes and restores Checkpoints.
// The leader does the work: control/checkpoint/reconcile takes, restores and expires the data, and package controller gates the
// pods and follows the update. docs/design/checkpoints.md describes the whole.
package checkpoint

import (
	_ "embed"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

const (
	// Group and APIVersion are those of a Checkpoint.
	Group      = "rookery.io"
	APIVersion = Group + "/v1"
	// Kind is the kind of a Checkpoint.
	Kind = "Checkpoint"
	// Gate is the scheduling gate of pods that wait for a Checkpoint to be taken, or to be released after a restore.
	Gate = "rookery.io/checkpoint"
	// Label has the UID of the Checkpoint that a VolumeSnapshot belongs to.
	Label = "rookery.io/checkpoint-of"
	// SingleAnnotation of a Checkpoint says that its update changes one workload, so the snapshots wait for no other.
	SingleAnnotation = "rookery.io/single-workload"
)

// Definition is the CustomResourceDefinition, as YAML.
//
//go:embed definition.yaml
var Definition string

// DefinitionSerial is raised with each change of [Definition], so that the leader updates it.
const DefinitionSerial = 3

// Resource is where the API serves Checkpoints.
func Resource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: Group, Version: "v1", Resource: "checkpoints"}
}

// Checkpoint is the replicated volumes of some workloads of a namespace at one moment.
type Checkpoint struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   Spec   `json:"spec"`
	Status Status `json:"status,omitzero"`
}

// Spec says what a Checkpoint is of, and what is asked of it.
type Spec struct {
	// Workloads are those of the update. They need not exist yet.
	Workloads []Workload `json:"workloads,omitempty"`
	// Claims are covered too, beside those that the workloads have when the Checkpoint is taken. They are those of the
	// version before, which the new one may have dropped.
	Claims []string `json:"claims,omitempty"`
	// Namespaces, sorted and with its own, are those whose Checkpoints of this name and this list are taken at the same
	// moment. Empty: it is alone.
	Namespaces []string `json:"namespaces,omitempty"`
	// By is who makes the update, such as "source kube-system/site". Empty: the leader has noticed it.
	By string `json:"by,omitempty"`

	// Armed is true until the update is over. A Checkpoint that is disarmed before it is taken is deleted.
	Armed bool `json:"armed,omitempty"`
	// Required keeps the new version from starting if the snapshots cannot be taken: see [Checkpoint.Blocks].
	Required bool `json:"required,omitempty"`
	// Take asks for the snapshots now. It is set when the first pod of the new version waits at the [Gate].
	Take bool `json:"take,omitempty"`
	// Restore asks for the volumes to go back.
	Restore *Request `json:"restore,omitempty"`
	// Undo asks for the workloads to go back.
	Undo *Undo `json:"undo,omitempty"`
	// Keep is how long the Checkpoint is kept whatever newer ones there are, as package duration reads it.
	Keep string `json:"keep,omitempty"`
}

// Workload is a Deployment, StatefulSet, DaemonSet, Job or CronJob.
type Workload struct {
	// Namespace is for [Client.Arm]. It is not stored.
	Namespace string `json:"-"`
	Kind      string `json:"kind"`
	Name      string `json:"name"`
	// Revision is the template hash in the pods of the version that the data belongs to. Empty: there was none.
	Revision string `json:"revision,omitempty"`
}

// Request asks for a restore. It is answered once: a refused one is never carried out later.
type Request struct {
	// ID tells it from earlier ones.
	ID string `json:"id"`
	// Namespaces are those of [Spec.Namespaces] that are restored together: all, once each has this ID, or none.
	// Empty: only its own.
	Namespaces []string `json:"namespaces,omitempty"`
	// Claims narrows it to the groups of these. Empty: all that have not gone back.
	Claims []string `json:"claims,omitempty"`
	// Unattended narrows it to the groups that this policy restores at the moment when the leader begins.
	// Empty: a person has asked.
	Unattended Policy `json:"unattended,omitempty"`
	// DataOnly says that no version goes back. Release is then set from the start, and withdraws nothing. So a leader of
	// an earlier version, which would restore all claims, refuses the request.
	DataOnly bool `json:"dataOnly,omitempty"`
	// Release ends the hold. Before the restore has begun, it withdraws the request.
	Release bool `json:"release,omitempty"`
}

// Phase is how far a Checkpoint is. It is empty until the leader has seen the Checkpoint.
type Phase string

// The phases, in their order. Skipped is instead of Taken, and is the last one.
const (
	Armed     Phase = "Armed"
	Taking    Phase = "Taking"
	Taken     Phase = "Taken"
	Skipped   Phase = "Skipped"   // it has no volumes, or could not be taken in time
	Restoring Phase = "Restoring" // pods are stopped, and the volumes go back
	Held      Phase = "Held"      // all volumes are back, and no pod starts
	Released  Phase = "Released"
)

// Status is written by the leader alone, always by compare-and-set.
type Status struct {
	Phase Phase       `json:"phase,omitempty"`
	Since metav1.Time `json:"since,omitzero"` // when the phase began
	// Message says why it cannot be taken now (Armed, Taking), was not (Skipped), or what a restore waits for.
	Message string `json:"message,omitempty"`

	// TakenAt is the moment of the snapshots. Capture is the same in all Checkpoints of that moment.
	TakenAt metav1.Time `json:"takenAt,omitzero"`
	Capture string      `json:"capture,omitempty"`
	Volumes []Volume    `json:"volumes,omitempty"`
	// Uncovered are the claims of the workloads whose volumes are not replicated, and borrowed ones as NAMESPACE/NAME.
	// A restore leaves them as they are.
	Uncovered []string `json:"uncovered,omitempty"`
	// Deleted are the claims that went between the arming and the snapshots, as those of a StatefulSet may when it is
	// scaled down. They get their kept data when the old version creates them.
	Deleted []string `json:"deleted,omitempty"`

	// Restore answers the last [Request] that the leader has decided on.
	Restore *Answer `json:"restore,omitempty"`
	// Outcome is how the update went.
	Outcome Observed `json:"outcome,omitzero"`
}

// Volume is a replicated volume that a Checkpoint covers.
type Volume struct {
	Claim string `json:"claim"`
	Name  string `json:"name"` // of the PersistentVolume
	// Snapshot names the VolumeSnapshot, and ID is that of its data. Both are empty until it is taken.
	Snapshot string `json:"snapshot,omitempty"`
	ID       string `json:"id,omitempty"`
	// Epoch is the volume's at that moment, or when its restore began.
	Epoch int `json:"epoch,omitempty"`
}

// Answer is how a restore goes.
type Answer struct {
	ID string      `json:"id"` // of the request
	At metav1.Time `json:"at"` // when it was begun or refused
	// Refused is why nothing was changed. Gone: that is for good, because the data or a claim is not there any more.
	Refused string `json:"refused,omitempty"`
	Gone    bool   `json:"gone,omitempty"`
	// Part is what goes back, and whose pods stop for it; nil: all.
	Part *Part `json:"part,omitempty"`
	// Kept are the IDs of the data that was replaced, as `rookery volumes kept` lists them.
	Kept []string `json:"kept,omitempty"`
}

// Ref names a Checkpoint, or a claim.
type Ref struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// String is NAMESPACE/NAME.
func (r Ref) String() string { return r.Namespace + "/" + r.Name }

// Ref names it.
func (c *Checkpoint) Ref() Ref { return Ref{c.Namespace, c.Name} }

// Pending tells whether it is still to be taken, or is being taken. Pods of the new version wait meanwhile.
func (c *Checkpoint) Pending() bool {
	early := c.Status.Phase == "" || c.Status.Phase == Armed || c.Status.Phase == Taking
	return early && c.Spec.Armed && c.DeletionTimestamp == nil
}

// Blocks tells whether it is required and could not be taken. Pods of the new version wait until it is disarmed and
// its [Undo] is done, and never start if their version was taken back by then.
func (c *Checkpoint) Blocks() bool {
	return c.Spec.Required && c.Status.Phase == Skipped && len(c.Status.Volumes) > 0
}

// Holding tells whether it is being restored, or has been and is not released. No pod that it [Checkpoint.Stops] may
// start meanwhile, also if the Checkpoint is being deleted.
func (c *Checkpoint) Holding() bool { return c.Status.Phase == Restoring || c.Status.Phase == Held }

// Asks tells whether it has a request for a restore that has no answer yet.
func (c *Checkpoint) Asks() bool {
	request, answer := c.Spec.Restore, c.Status.Restore
	return request != nil && (!c.Restored() || c.Restorable()) && (answer == nil || answer.ID != request.ID)
}

// Stops tells whether a pod of its namespace must not run during a restore: it is of one of the workloads or Jobs of
// the update, or mounts one of the volumes. A restore of a part stops only the pods of that part.
func (c *Checkpoint) Stops(pod *corev1.Pod) bool {
	kind, name := workloads.Of(pod)
	owns := func(w Workload) bool {
		return c.Affects(w.Kind, w.Name) &&
			(w.Kind == kind && w.Name == name || w.Kind == "CronJob" && kind == "Job" && scheduledBy(name, w.Name))
	}
	return slices.ContainsFunc(c.Spec.Workloads, owns) || c.Mounts(pod) ||
		kind == "Job" && slices.Contains(c.Status.Outcome.Jobs, name) && c.Affects(kind, name)
}

// Mounts tells whether a pod of its namespace uses one of the [Checkpoint.Affected] volumes.
func (c *Checkpoint) Mounts(pod *corev1.Pod) bool {
	claims := health.Claims(&pod.Spec)
	return slices.ContainsFunc(c.Affected(), func(v Volume) bool { return slices.Contains(claims, v.Claim) })
}

// Gated tells whether a pod has the [Gate].
func Gated(pod *corev1.Pod) bool {
	return slices.Contains(pod.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: Gate})
}
