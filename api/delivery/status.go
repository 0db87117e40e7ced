package delivery

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Status is all that is remembered of a Source. It is written before each step that changes the cluster, so that
// another peer can go on from it. While nothing changes, it is not written.
type Status struct {
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Conditions has ConditionReady, for `kubectl wait` and kstatus. It sums up the other fields.
	Conditions []metav1.Condition `json:"conditions,omitempty"`

	// Current is the last good revision, and Previous the one before it.
	Current  *Revision `json:"current,omitempty"`
	Previous *Revision `json:"previous,omitempty"`
	// Next is fetched, verified and rendered, and has changed nothing yet.
	Next *Next `json:"next,omitempty"`
	// Update is under way.
	Update *Update `json:"update,omitempty"`
	// Rejected was undone, and is not tried again unless somebody asks.
	Rejected *Rejected `json:"rejected,omitempty"`
	// Failures are the steps that failed when they were last tried.
	Failures []Failure `json:"failures,omitempty"`

	// Inventory has all that the Source may have created and has not deleted.
	Inventory []Item `json:"inventory,omitempty"`
	// Retained have left the Source and were not deleted, because of the prune policy.
	Retained []Item `json:"retained,omitempty"`
	// Pruned are the claims that [PruneAll] has deleted since a revision was last applied or undone.
	Pruned []Item `json:"pruned,omitempty"`
	// Answer is to the last Request.
	Answer *Answer `json:"answer,omitempty"`
}

// ConditionReady is true when the newest revision is applied and good, and no step fails.
const ConditionReady = "Ready"

// Version is what an origin says of its files.
type Version struct {
	// ID is a commit's hash, an artifact's digest, a directory's fingerprint, or a bundle's serial number.
	ID string `json:"id"`
	// Name is for people: main@1a2b3c4, v3@sha256:1a2b3c4d, bundle 17.
	Name string `json:"name"`
	// Message is the subject of a commit, and Signer the key that has signed it. Both may be empty.
	Message string `json:"message,omitempty"`
	Signer  string `json:"signer,omitempty"`
}

// Revision is a Version with the site's variables. Its files are in the cluster.
type Revision struct {
	Version `json:",inline"`
	// Digest covers the files that rendering reads and all else that it depends on. Equal digests are the same revision.
	Digest string `json:"digest"`
	// Warnings say what of its files was left out, or is doubtful.
	Warnings []string `json:"warnings,omitempty"`
	// Applied is when its update began. Checkpoints have the data as it was at Snapshotted, before its first pod started.
	Applied     metav1.Time  `json:"applied,omitzero"`
	Snapshotted metav1.Time  `json:"snapshotted,omitzero"`
	Checkpoints []Checkpoint `json:"checkpoints,omitempty"`
	// Changed are the namespaces in which its update created or changed something.
	Changed []string `json:"changed,omitempty"`
}

// DataTime is Snapshotted, or Applied if that is not on record.
func (r Revision) DataTime() metav1.Time {
	if r.Snapshotted.IsZero() {
		return r.Applied
	}
	return r.Snapshotted
}

// Checkpoint names an object of that kind.
type Checkpoint struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// Next is a revision that waits for its images, the window, or the end of a hold.
type Next struct {
	Revision `json:",inline"`
	// Of is a hash of the origin, path and keys that it was fetched with. It is dropped when these change.
	Of string `json:"of"`
	// Since is when it was fetched.
	Since metav1.Time `json:"since"`
	// Pulled is true when the site has its images.
	Pulled bool `json:"pulled,omitempty"`
	// Urgent is true when somebody has asked not to wait for the window.
	Urgent bool `json:"urgent,omitempty"`
}

// Phase is how far an Update is.
type Phase string

// An update goes through the first three phases. An undo goes through Restoring, if it takes data back, and the next two.
const (
	Preparing  Phase = "Preparing"
	Applying   Phase = "Applying"
	Watching   Phase = "Watching"
	Restoring  Phase = "Restoring"
	Reverting  Phase = "Reverting"
	Recovering Phase = "Recovering"
	// Failed is an update that cannot be undone, or may not be. It ends when it becomes healthy, or by a newer revision.
	Failed Phase = "Failed"
)

// Update is the change from Status.Current to a revision, or back from it.
type Update struct {
	Revision `json:",inline"`
	Phase    Phase `json:"phase"`
	// Since is when the phase began.
	Since metav1.Time `json:"since"`
	// Excused were unhealthy before, and are not changed. They do not count.
	Excused []Item `json:"excused,omitempty"`
	// Waiting says what is not healthy yet.
	Waiting string `json:"waiting,omitempty"`
	// Crashed is a workload that is not healthy because its containers crash; zero: there is none.
	Crashed Item `json:"crashed,omitzero"`
	// Replaces is the update that was under way, for as long as this one is being prepared.
	Replaces *Update `json:"replaces,omitempty"`
	// Before is the status before an undo by hand, until its data is back. If it cannot be, nothing else is undone.
	Before *Status `json:"before,omitempty"`
	// Restore are the checkpoints whose data an undo takes back.
	Restore []Checkpoint `json:"restore,omitempty"`
}

// Rejected is a revision that has failed, or that somebody has undone.
type Rejected struct {
	Revision `json:",inline"`
	At       metav1.Time `json:"at"`
	Reason   string      `json:"reason"`
	// Crashed is that of its [Update].
	Crashed Item `json:"crashed,omitzero"`
	// ByHand is true if it was undone on request, which is no problem of the site.
	ByHand bool `json:"byHand,omitempty"`
	// Data says what became of the data, and what a user can do about it. It is empty if there is none.
	Data string `json:"data,omitempty"`
	// Earlier are the digests of those that were rejected before it, since the last good update.
	Earlier []string `json:"earlier,omitempty"`
}

// Step is a part of the pipeline that can fail.
type Step string

// The steps, in their order.
const (
	StepFetch      Step = "Fetch"
	StepVerify     Step = "Verify"
	StepRender     Step = "Render"
	StepCheck      Step = "Check" // the dry run
	StepImages     Step = "Images"
	StepCheckpoint Step = "Checkpoint"
	StepApply      Step = "Apply"
	StepPrune      Step = "Prune"
	StepUndo       Step = "Undo"
	StepDrift      Step = "Drift"
	// StepRun is the program itself: it could not start, or it died. The daemon reports it.
	StepRun Step = "Run"
)

// Failure is why a step fails. The message says what to do. It is not rewritten while only its wording changes.
type Failure struct {
	Step Step `json:"step"`
	// Revision is the name of the version, if the failure is of one.
	Revision string      `json:"revision,omitempty"`
	Message  string      `json:"message"`
	Since    metav1.Time `json:"since"`
	// Final is true if the step is not tried again by itself, since that could do harm: a migration has failed.
	Final bool `json:"final,omitempty"`
	// Ports are those of a [PortsError].
	Ports string `json:"ports,omitempty"`
}

// PortsError is a refusal that ends when an administrator allows ports to the Source's namespace.
type PortsError struct {
	Err   error
	Ports string // as in the annotation rookery.io/allow-ports
}

func (e *PortsError) Error() string { return e.Err.Error() }
func (e *PortsError) Unwrap() error { return e.Err }

// Item is something that a Source manages: an object, a Helm release or a Compose project.
type Item struct {
	Group     string `json:"group,omitempty"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// The kinds of Group that are Items and not objects of the API.
const (
	KindHelmRelease    = "HelmRelease"
	KindComposeProject = "ComposeProject"
)

// String is as "Deployment shop/web".
func (i Item) String() string {
	if i.Namespace == "" {
		return i.Kind + " " + i.Name
	}
	return i.Kind + " " + i.Namespace + "/" + i.Name
}

// RequestAnnotation has a Request as JSON. Each is answered once.
const RequestAnnotation = "delivery.rookery.io/request"

// Request is what `rookery sync now` and `rookery sync undo` ask for.
type Request struct {
	// ID tells it from earlier ones.
	ID string `json:"id"`
	// Undo goes back to the revision before, and WithData takes the data back too. Without Undo, the origin is asked now.
	Undo     bool `json:"undo,omitempty"`
	WithData bool `json:"withData,omitempty"`
	// DataIn are the namespaces whose data goes back. Without any, they are those that the update has changed.
	DataIn []string `json:"dataIn,omitempty"`
	// From is the digest of the revision to undo. If the site has gone on since, the request is refused.
	From string `json:"from,omitempty"`
	// IgnoreWindow does not wait for the window, and Retry tries a rejected revision again.
	IgnoreWindow bool `json:"ignoreWindow,omitempty"`
	Retry        bool `json:"retry,omitempty"`
}

// Answer says that a Request was taken up, or why not.
type Answer struct {
	ID      string `json:"id"`
	Refused string `json:"refused,omitempty"`
}
