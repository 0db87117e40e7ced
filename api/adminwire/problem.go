// Package adminwire has the bodies of the routes under /rookery/v1: problems, settings, backups, users and images. The
// daemon and the commands both use them. Their JSON is a public interface.
package adminwire

import (
	"strings"
	"time"
)

// Prefix begins the path of every route.
const Prefix = "/rookery/v1/"

// Problem is something wrong, with its cure.
type Problem struct {
	What string `json:"what"`
	Do   string `json:"do"`
	// ID is the same for as long as the problem lasts, and on every peer, while What may change:
	// "deployment/default/web", "peer/h2/dns". Its first part is the kind of thing that it is about.
	ID       string `json:"id,omitempty"`
	Severity string `json:"severity,omitempty"`
	// Object is what it is about; zero: the cluster, or no single thing. Cure is zero unless one request may end it.
	Object Object `json:"object,omitzero"`
	Cure   Cure   `json:"cure,omitzero"`
	// Project is the Compose project that Object belongs to. Service is set if Object runs a service, and Folder if it
	// has the data of a mounted path, such as ./data. All three are as the Compose files have them.
	Project string `json:"project,omitempty"`
	Service string `json:"service,omitempty"`
	Folder  string `json:"folder,omitempty"`
	// See is what Do has a person look at, for a client that can show it; empty: nothing but what ID names.
	See Topic `json:"see,omitempty"`
	// Crashed is the workload whose crashes have caused the problem of a Source.
	Crashed Object `json:"crashed,omitzero"`
	// Failover: Do advises the failover of a volume, which takes a quorum.
	Failover bool `json:"failover,omitempty"`
	// Redacted is What for the users of Object's namespace, if What may name objects of others.
	Redacted string `json:"redacted,omitempty"`
	// Story is shown in place of What if a peer has failed: what runs, what has moved, and what is at risk.
	Story string `json:"story,omitempty"`
	// Moved is how many applications the story says have moved.
	Moved int `json:"moved,omitempty"`
	// Displaced is how many applications were on a peer that has failed without notice.
	Displaced int `json:"displaced,omitempty"`
	// Cause is the ID of the problem from which this one follows.
	Cause string `json:"cause,omitempty"`
	// Ends is the ID of the problem whose end this remark tells.
	Ends string `json:"ends,omitempty"`
	// LostWith is a peer whose loss the object would not survive, if the problem is that.
	LostWith string `json:"lostWith,omitempty"`
	// Since and Ended are by the clock of the peer that judged the site then. Ended is zero while it lasts.
	Since time.Time `json:"since,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	// Pending: it may still pass by itself, and has raised no alert.
	Pending bool `json:"pending,omitempty"`
	// Patience is how long it is pending, in nanoseconds; 0: half a minute. Early is how it is shown for so long: as it
	// is, as a [Remark], or [Hidden]. Who finds a problem sets both; a status has neither.
	Patience time.Duration `json:"patience,omitempty"`
	Early    string        `json:"early,omitempty"`
}

// Topic is something that helps with a problem.
type Topic string

// Severities of a problem. One that has none is a warning.
const (
	Critical = "critical" // something does not work, or data is about to be lost
	Warning  = "warning"  // something is not as declared, or would not survive the loss of a machine
	Remark   = "remark"   // worth knowing; it raises no alert
)

// Hidden is the Early of a problem that is usual while things start.
const Hidden = "hidden"

// PeerID is the ID of a problem with a part of a peer.
func PeerID(peer, part string) string { return "peer/" + peer + "/" + part }

// OnPeer is a problem with a part of a peer; what goes on from "on PEER, ".
func OnPeer(peer, part, severity, what, do string) Problem {
	return Problem{ID: PeerID(peer, part), Severity: severity, What: "on " + peer + ", " + what, Do: do}
}

// Object names an object of the Kubernetes API by its Kind, or a peer.
type Object struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// KindPeer is the Kind of an [Object] that is a machine.
const KindPeer = "Peer"

// Cure is one request that may end a problem. A client offers only the actions that it knows.
type Cure struct {
	Action Action `json:"action"`
	Label  string `json:"label"`           // for a button
	Object Object `json:"object,omitzero"` // that it is done to; zero: the problem's
}

// Action is what a [Cure] does.
type Action string

// WithObject returns p with the object that its ID names, unless it has one. Most problems of peers get theirs so, and
// all that an earlier version has found or remembered.
func (p Problem) WithObject() Problem {
	parts := strings.Split(p.ID, "/")
	if p.Object != (Object{}) || len(parts) < 2 {
		return p
	}
	if parts[0] == "peer" || parts[0] == "volumes" {
		p.Object = Object{Kind: KindPeer, Name: parts[1]}
	} else if kind := namespacedKind(parts[0]); kind != "" && len(parts) > 2 {
		p.Object = Object{kind, parts[1], parts[2]}
	}
	return p
}

// namespacedKind is the Kind that the first part of an ID stands for; "": none, or one that is in no namespace.
func namespacedKind(word string) string {
	switch word {
	case "claim", "volume":
		return "PersistentVolumeClaim"
	case "certificate":
		return "Secret"
	}
	for kind := range strings.FieldsSeq(`Pod Deployment ReplicaSet StatefulSet DaemonSet Job CronJob Service Ingress
		HorizontalPodAutoscaler Gateway HTTPRoute GRPCRoute TLSRoute VolumeSnapshot Source Checkpoint`) {
		if strings.ToLower(kind) == word {
			return kind
		}
	}
	return ""
}

// The topics. The first three are of the problem's object.
const (
	SeeEvents  Topic = "events"
	SeeLogs    Topic = "logs"
	SeeImage   Topic = "image"
	SeeKept    Topic = "kept" // the kept data of volumes
	SeeBackups Topic = "backup"
)

// QuorumID is the ID of the problem that there is no leader.
const QuorumID = "cluster/quorum"

// ReadLog is what to do about a problem of a peer if only its log says more.
func ReadLog(peer string) string { return "read the log on " + peer + ": `journalctl -u rookery`" }

// Away is the part of [PeerID] for a peer that does not answer.
const Away = "away"

// Unfit is the part of [PeerID] for a peer that cannot do its work.
const Unfit = "unfit"
