// Package annotations knows every annotation and label under rookery.io, and where each has an effect. Admission asks
// it about what users write. The values are read by the packages that act on them, which keep their own constants: a test
// compares those, this table and docs/reference/annotations.md.
package annotations

import (
	"slices"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
)

// Field is the map of an object's metadata that holds a key.
type Field string

// The fields that keys are in.
const (
	Annotation Field = "annotation"
	Label      Field = "label"
)

// key is an annotation or a label of Rookery's.
type key struct {
	name  string
	field Field
	// kinds are those on which it has an effect, also through a template; none: all.
	kinds []string
	// copiedTo are kinds to which it is carried, and on which it does no harm.
	copiedTo []string
	// values are all that it may have, where they are few; none: see [Check].
	values []string
	// managed: Rookery writes it. It is never suggested to a user.
	managed bool
}

const (
	claim   = "PersistentVolumeClaim"
	volume  = "PersistentVolume"
	content = "VolumeSnapshotContent"

	acceptProblems    = "rookery.io/accept-problems"
	rebalance         = "rookery.io/rebalance"
	shareWith         = "rookery.io/share-with"
	ignoreAnnotations = "ingress.rookery.io/ignore-annotations"
)

func annotation(name string, kinds ...string) key {
	return key{name: name, field: Annotation, kinds: kinds}
}

func label(name string, kinds ...string) key { return key{name: name, field: Label, kinds: kinds} }

func (k key) copied(to ...string) key {
	k.copiedTo = to
	return k
}

func (k key) oneOf(values ...string) key {
	k.values = values
	return k
}

// table has all keys, in the order of the reference page.
func table() []key {
	managed := managedKeys()
	for i := range managed {
		managed[i].managed = true
	}
	return slices.Concat(userKeys(), managed)
}

func userKeys() []key {
	return []key{
		annotation("rookery.io/update", "Deployment"),
		annotation("rookery.io/undo", "Deployment", "StatefulSet").oneOf("auto"),
		annotation("rookery.io/checkpoints", "Deployment", "StatefulSet", "DaemonSet", "Job").oneOf("on", "off"),
		annotation("rookery.io/update-check", "Deployment", "StatefulSet", "DaemonSet").oneOf("on", "off"),
		annotation("rookery.io/undo-with", "Pod"),
		label("rookery.io/version", "Service").oneOf("new", "stable").copied("Endpoints", "EndpointSlice"),
		annotation(rebalance, "Deployment", "StatefulSet", "Pod").oneOf("on", "off"),
		annotation("rookery.io/image-updates", "Deployment", "StatefulSet", "DaemonSet"),
		annotation("rookery.io/keep-image", "Pod").oneOf("true", "false"),
		annotation("rookery.io/options", "Pod"),
		annotation(podoptions.AutoRemoveAnnotation, "Pod").oneOf("true", "false"),
		annotation(podoptions.StopTimeoutAnnotation, "Pod"),
		label("rookery.io/aggregate-to-operator", "ClusterRole").oneOf("true"),
		annotation("rookery.io/failover", claim, "Pod"),
		annotation("rookery.io/max-lag", claim),
		annotation("rookery.io/synchronous", claim),
		annotation("rookery.io/keep-deleted", claim),
		annotation("rookery.io/size-limit", claim, volume),
		annotation("rookery.io/import", claim, volume),
		annotation("rookery.io/volume-pool", claim, volume, content),
		annotation("rookery.io/preferred-pool", claim, volume),
		annotation("rookery.io/snapshots", claim, "StorageClass"),
		annotation("rookery.io/hidden-files", claim).oneOf("delete"),
		annotation(podoptions.AllPortsAnnotation, "Service").oneOf("true", "false"),
		annotation(podoptions.NamesAnnotation, "Service"),
		annotation(podoptions.PeersOnlyAnnotation, "NetworkPolicy").oneOf("true", "false"),
		annotation("rookery.io/publish-address", "Service"),
		annotation("rookery.io/publish-public", "Service", "Pod"),
		annotation("rookery.io/publish-ranges", "Service"),
		annotation("rookery.io/allow-ports", "Namespace"),
		annotation("compose.rookery.io/host-gateway", "Namespace"),
		annotation("rookery.io/allow-raw-sockets", "Namespace").oneOf("true", "false"),
		annotation(shareWith, "Namespace"),
		annotation(acceptProblems).oneOf("true", "false"),
		annotation("delivery.rookery.io/prune").oneOf("true", "false"),
		annotation("delivery.rookery.io/replaceable", claim).oneOf("true", "false"),
		annotation("ingress.rookery.io/ssl-redirect", "Ingress"),
		annotation("ingress.rookery.io/timeout", "Ingress"),
		annotation("ingress.rookery.io/max-body-size", "Ingress"),
		annotation("ingress.rookery.io/backend-protocol", "Ingress"),
		annotation("ingress.rookery.io/auth-relay", "Ingress").oneOf("true", "false"),
		annotation("ingress.rookery.io/acme", "Ingress", "Gateway", "ListenerSet", "Secret").oneOf("true", "false"),
		annotation(ignoreAnnotations, "Ingress", "Service"),
	}
}

func managedKeys() []key {
	return []key{
		annotation("rookery.io/rollout", "ReplicaSet").copied("Deployment"), // by kubectl rollout undo
		label("rookery.io/traffic", "ReplicaSet"),
		annotation("rookery.io/undone", "StatefulSet"),
		annotation("rookery.io/suspended-by", "Job"),
		annotation(rerun.Annotation, "Job"),
		annotation("rookery.io/reloaded", "Pod"),
		annotation("rookery.io/replaces", "Pod"),
		annotation("rookery.io/resumes", "Pod"),
		annotation(replica.NumberAnnotation, "Pod", "PersistentVolumeClaim"),
		annotation(replica.LineageAnnotation, "Pod"),
		annotation(replica.FirstAnnotation, "Deployment").copied("ReplicaSet"),
		annotation(replica.InitAnnotation, "Deployment", "Pod").copied("ReplicaSet"),
		annotation(replica.ClaimsAnnotation, "Deployment").copied("ReplicaSet"),
		annotation("rookery.io/keep-layers", "Deployment", "DaemonSet", "Job", "Pod").copied("ReplicaSet", "ControllerRevision"),
		annotation("rookery.io/image-digests", "Pod"),
		annotation("rookery.io/definition-serial", "CustomResourceDefinition"),
		annotation("rookery.io/drain", "Node"),
		annotation("rookery.io/fenced", "Node"),
		annotation(podoptions.LANDevicesAnnotation, "Node"),
		annotation("rookery.io/lans", "Node"),
		annotation("rookery.io/listeners", "Node"),
		annotation("rookery.io/outside-names", "Node"),
		annotation("rookery.io/pools", "Node"),
		annotation("rookery.io/resources", "Node"),
		annotation("ingress.rookery.io/ports", "Node"),
		annotation("gateway.rookery.io/ports", "Node"),
		annotation("gateway.rookery.io/gateway", "Service"),
		annotation(podoptions.FixedAddressesAnnotation, "Service"),
		annotation("rookery.io/import-again", "Secret"),
		annotation("ingress.rookery.io/acme-issuer", "Secret"),
		annotation("rookery.io/volume-home", volume, content),
		annotation("rookery.io/volume-copies", volume, content),
		annotation("rookery.io/volume-from", volume, content),
		annotation("rookery.io/volume-state", volume),
		annotation("rookery.io/volume-made", volume),
		annotation("rookery.io/volume-in-pool", volume),
		annotation("rookery.io/claim-alias", volume),
		annotation("rookery.io/dropped-claims", "Namespace"),
		annotation("rookery.io/volume-attributes", volume),
		annotation("rookery.io/volume-source", volume),
		annotation("rookery.io/volume-target", volume),
		annotation("rookery.io/volume-promote", volume),
		annotation("rookery.io/volume-restore", volume),
		annotation("rookery.io/volume-unattended", volume),
		annotation("rookery.io/volume-awaits", volume),
		annotation("rookery.io/volume-abandoned", volume),
		annotation("rookery.io/volume-copies-wanted", content),
		annotation("rookery.io/volume-size", content),
		label("rookery.io/snapshots-of", "VolumeSnapshot"),
		label("rookery.io/checkpoint-of", "VolumeSnapshot"),
		annotation("rookery.io/single-workload", "Checkpoint"),
		annotation("rookery.io/captured", "VolumeSnapshot"),
		label("delivery.rookery.io/source"),
		annotation("delivery.rookery.io/release"),
		annotation("delivery.rookery.io/hook-run"),
		label("delivery.rookery.io/digest", "Secret"),
		annotation("delivery.rookery.io/request", "Source"),
		annotation("delivery.rookery.io/held-by", "Source"),
		annotation("rookery.io/folder", claim),
		annotation("rookery.io/folder-request", claim),
		annotation("rookery.io/moved-from", volume),
		label("rookery.io/recent-of", "VolumeSnapshot"),
		label("rookery.io/folder-of", "VolumeSnapshot"),
		label("rookery.io/replaced-of", "VolumeSnapshot"),
		annotation("rookery.io/lent-to", claim),
		annotation("rookery.io/lent-parts", claim),
		label("compose.rookery.io/project"),
		label("compose.rookery.io/service"),
		annotation("compose.rookery.io/images", "Pod"),
		annotation("compose.rookery.io/several", "Deployment").copied("ReplicaSet"),
		annotation("compose.rookery.io/labels"),
		label("compose.rookery.io/claim", claim),
		annotation("compose.rookery.io/source", claim),
		annotation("compose.rookery.io/filled", claim),
		annotation("compose.rookery.io/handed-back", claim),
		annotation("compose.rookery.io/directory", claim),
		annotation("compose.rookery.io/volume-labels", claim),
		annotation("compose.rookery.io/services"),
		annotation("compose.rookery.io/retried", "Deployment"),
		annotation("compose.rookery.io/exposed"),
		annotation("compose.rookery.io/shared"),
		annotation("rookery.io/edited-by", "Secret"),
		label("compose.rookery.io/one-off", "Pod"),
		annotation("rookery.io/kept", claim),
		annotation("rookery.io/former-data", claim),
		annotation("rookery.io/restored-at", claim),
		annotation("rookery.io/restored-archive", volume),
		annotation("rookery.io/restored-from"),
	}
}
