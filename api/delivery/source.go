// Package delivery is the kind Source, which names where a site's applications come from, and what the daemon and
// the program that follows a Source tell each other. The packages below it are the steps of that program; of them only
// supervise, manage and plan are part of the daemon. docs/design/delivery.md describes the whole.
package delivery

import (
	"cmp"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	// Group and APIVersion are those of a Source.
	Group      = "delivery.rookery.io"
	APIVersion = Group + "/v1"
	// Kind is the kind of a Source.
	Kind = "Source"
	// SiteNamespace has the Sources of the site's administrators. Only these may read a peer's directory.
	SiteNamespace = metav1.NamespaceSystem
)

// Resource is where the API serves Sources.
func Resource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: Group, Version: "v1", Resource: "sources"}
}

// Source names files that the cluster follows.
type Source struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   Spec   `json:"spec"`
	Status Status `json:"status,omitzero"`
}

// Spec says what to follow, and how.
type Spec struct {
	Origin `json:",inline"`
	// Path is the directory or file to render, below the top of the origin. Empty is the top.
	Path string `json:"path,omitempty"`
	// Interval is how often the origin is asked and drift is corrected. Zero is DefaultInterval.
	Interval metav1.Duration `json:"interval,omitzero"`
	// SecretName names a Secret of the Source's namespace with logins and age keys; see the Secret… constants.
	SecretName string `json:"secretName,omitempty"`
	// Keys are public keys. If there is one, a revision that none of them has signed is refused.
	Keys []string `json:"keys,omitempty"`

	// ServiceAccountName is the account of the Source's namespace with whose rights objects are applied.
	ServiceAccountName string `json:"serviceAccountName"`
	// TargetNamespace is for objects that name none. See Source.Target.
	TargetNamespace string `json:"targetNamespace,omitempty"`
	// Variables fill in what differs between sites. They override VariablesFrom, of which later ones override earlier.
	Variables     map[string]string `json:"variables,omitempty"`
	VariablesFrom []VariablesFrom   `json:"variablesFrom,omitempty"`

	// Window is when an update may begin, in the syntax of package window. Empty is always.
	Window string `json:"window,omitempty"`
	// Hold, if not empty, is why nothing may be changed now: no update begins, and drift stays.
	Hold string `json:"hold,omitempty"`
	// Timeout is how long an update may take to become healthy. Zero is DefaultTimeout.
	Timeout metav1.Duration `json:"timeout,omitzero"`
	// MinReady is how long it has to stay healthy to be good. Nil is DefaultMinReady.
	MinReady *metav1.Duration `json:"minReady,omitempty"`
	// Prune and Undo are policies. Empty is PruneSafe and UndoAuto.
	Prune PrunePolicy `json:"prune,omitempty"`
	Undo  UndoPolicy  `json:"undo,omitempty"`
}

// The defaults of a Spec.
const (
	DefaultInterval = time.Minute
	DefaultTimeout  = 10 * time.Minute // a Deployment's progress deadline
	DefaultMinReady = 30 * time.Second // a container without a probe is ready until it crashes
)

// Origin has exactly one field set.
type Origin struct {
	Git       *Git       `json:"git,omitempty"`
	OCI       *OCI       `json:"oci,omitempty"`
	Directory *Directory `json:"directory,omitempty"`
	Bundle    *Bundle    `json:"bundle,omitempty"`
}

// Git is a repository. At most one of Branch, Tag and Commit is set; none is the default branch.
type Git struct {
	// URL is https://…, http://…, ssh://… or USER@HOST:PATH, without a password.
	URL    string `json:"url"`
	Branch string `json:"branch,omitempty"`
	Tag    string `json:"tag,omitempty"`
	Commit string `json:"commit,omitempty"`
}

// OCI is an artifact in a registry.
type OCI struct {
	// Reference is HOST/REPOSITORY:TAG or HOST/REPOSITORY@DIGEST.
	Reference string `json:"reference"`
	// PlainHTTP is for a registry without TLS.
	PlainHTTP bool `json:"plainHTTP,omitempty"`
}

// Directory is an absolute path on one peer.
type Directory struct {
	Peer string `json:"peer"`
	Path string `json:"path"`
}

// Bundle is the newest bundle that was applied. Its files are in the cluster. All is zero until there is one.
type Bundle struct {
	// Serial never goes down.
	Serial int64 `json:"serial,omitempty"`
	// Digest names its files in package revisions.
	Digest string `json:"digest,omitempty"`
	// Signer is the ID of the key that has signed it, if any.
	Signer string `json:"signer,omitempty"`
}

// VariablesFrom names a ConfigMap or a Secret of the Source's namespace. Each of its keys is a variable.
type VariablesFrom struct {
	ConfigMap string `json:"configMap,omitempty"`
	Secret    string `json:"secret,omitempty"`
}

// PrunePolicy says what is deleted when it has left the Source.
type PrunePolicy string

const (
	// PruneSafe deletes all but what holds data: claims, volumes, snapshots, namespaces and definitions of kinds.
	PruneSafe PrunePolicy = "Safe"
	// PruneAll deletes these too, once the update is good.
	PruneAll PrunePolicy = "All"
	// PruneNever deletes nothing.
	PruneNever PrunePolicy = "Never"
)

// UndoPolicy says what happens by itself when an update fails.
type UndoPolicy string

const (
	// UndoAuto applies the last good revision again. It also restores each volume group on which the new version has
	// run, and with which nothing has served since its checkpoint.
	UndoAuto UndoPolicy = "Auto"
	// UndoData is UndoAuto, also where the old version has served with these volumes.
	UndoData UndoPolicy = "Data"
	// UndoVersion never restores data.
	UndoVersion UndoPolicy = "Version"
	// UndoNever leaves the failed revision in place.
	UndoNever UndoPolicy = "Never"
)

// The keys of a Source's Secret. They are those of Flux, so that its Secrets can be used.
const (
	SecretUsername   = "username"
	SecretPassword   = "password"
	SecretToken      = "bearerToken"
	SecretCA         = "ca.crt"
	SecretIdentity   = "identity" // a private SSH key; SecretPassword is its passphrase
	SecretKnownHosts = "known_hosts"
	SecretRegistries = ".dockerconfigjson"
	// SecretAgeSuffix ends the keys that have age identities, for SOPS.
	SecretAgeSuffix = ".agekey"
)

// Target is the namespace of objects that name none: by default the Source's own, or "default" for one of the site.
func (s *Source) Target() string {
	if s.Namespace == SiteNamespace {
		return cmp.Or(s.Spec.TargetNamespace, metav1.NamespaceDefault)
	}
	return cmp.Or(s.Spec.TargetNamespace, s.Namespace)
}

// Every is the interval, with its default.
func (s Spec) Every() time.Duration { return cmp.Or(s.Interval.Duration, DefaultInterval) }
