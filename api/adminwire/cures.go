package adminwire

import "strings"

// ObjectOf is the object of a kind that "NAMESPACE/NAME" or "NAME" names.
func ObjectOf(kind, key string) Object {
	if namespace, name, namespaced := strings.Cut(key, "/"); namespaced {
		return Object{Kind: kind, Namespace: namespace, Name: name}
	}
	return Object{Kind: kind, Name: key}
}

// The actions, and what each is done to.
const (
	CureUncordon  Action = "uncordon"       // Peer
	CureRebalance Action = "rebalance"      // the cluster
	CureUndo      Action = "undo"           // Deployment, StatefulSet, DaemonSet: back to the version before
	CureUndoData  Action = "undo-with-data" // the same, with its volumes
	CureRetry     Action = "retry"          // Deployment: the version that was taken back
	CureRun       Action = "run"            // CronJob
	CureStart     Action = "start"          // Deployment, DaemonSet or Job of a Compose service
	CureDelete    Action = "delete"         // Pod, Job, Checkpoint
	CureGrow      Action = "grow"           // PersistentVolumeClaim
	CurePromote   Action = "promote"        // PersistentVolumeClaim: it goes on from a copy
	CureSync      Action = "sync"           // Source
	CureSyncRetry Action = "sync-retry"     // Source: the revision that has failed
	CureResume    Action = "resume"         // Source: its hold ends
)
