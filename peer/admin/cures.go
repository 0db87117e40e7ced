package admin

import "strings"

// Object names an object of the Kubernetes API by its Kind, or a peer.
type Object struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// KindPeer is the Kind of an [Object] that is a machine.
const KindPeer = "Peer"

// ObjectOf is the object of a kind that "NAMESPACE/NAME" or "NAME" names.
func ObjectOf(kind, key string) Object {
	if namespace, name, namespaced := strings.Cut(key, "/"); namespaced {
		return Object{kind, namespace, name}
	}
	return Object{Kind: kind, Name: key}
}

// Cure is one request that may end a problem. A client offers only the actions that it knows.
type Cure struct {
	Action Action `json:"action"`
	Label  string `json:"label"`           // for a button
	Object Object `json:"object,omitzero"` // that it is done to; zero: the problem's
}

// Action is what a [Cure] does.
type Action string

// The actions, and what each is done to.
const (
	CureUncordon  Action = "uncordon"       // Peer
	CureRebalance Action = "rebalance"      // the cluster
	CureUndo      Action = "undo"           // Deployment, StatefulSet, DaemonSet: back to the version before
	CureUndoData  Action = "undo-with-data" // the same, with its volumes
	CureRetry     Action = "retry"          // Deployment: the version that was taken back
	CureRun       Action = "run"            // CronJob
	CureDelete    Action = "delete"         // Pod, Job, Checkpoint
	CureGrow      Action = "grow"           // PersistentVolumeClaim
	CurePromote   Action = "promote"        // PersistentVolumeClaim: it goes on from a copy
	CureSync      Action = "sync"           // Source
	CureSyncRetry Action = "sync-retry"     // Source: the revision that has failed
	CureResume    Action = "resume"         // Source: its hold ends
)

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
