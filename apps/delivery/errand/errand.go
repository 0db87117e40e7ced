// Package errand defines the messages between the daemon and the program cmd/delivery. The daemon runs that program when
// a console user asks for work that needs compose-go or go-git. Package peer/routes/errands receives the HTTP request,
// package supervise starts the program in a sandbox, and package perform does the work inside the program.
//
// The program has no credentials. It inherits a socket on which the daemon answers as the API would answer that user.
package errand

import (
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Socket is the program's file descriptor of its connection to the daemon, which speaks HTTP/2 without TLS.
const Socket = 3

// The verbs for a Compose project. Update is `pull` and then `up` of the stored files. The others, but for Preview and
// Delete, are those of `rookery compose`.
const (
	Preview = "preview"
	Up      = "up"
	Update  = "update"
	Down    = "down"
	Delete  = "delete"
	Start   = "start"
	Stop    = "stop"
	Restart = "restart"
)

// Errand has either Source, or a Verb with its Project or Order.
type Errand struct {
	Namespace string
	Verb      string
	Project   Project
	Order     Order
	Source    *Source
}

// ReadOnly tells whether the errand changes nothing.
func (e Errand) ReadOnly() bool {
	return e.Verb == Preview || e.Order.DryRun || e.Source != nil && e.Source.DryRun
}

// Project is the body of a request about a Compose project. Only Preview and Up have one.
type Project struct {
	compose.Files
	// Base is the version of the stored files that were edited; empty for a project that has none.
	Base string `json:"base,omitempty"`
}

// Order is the body of a request for Start, Stop or Restart.
type Order struct {
	// Services are the services to act on. Without any, the verb is for the whole project.
	Services []string `json:"services,omitempty"`
	// DryRun changes nothing, and answers [Outcome.Starts].
	DryRun bool `json:"dryRun,omitempty"`
}

// Source is the body of a request for what `rookery sync add` does.
type Source struct {
	Name string        `json:"name"`
	Spec delivery.Spec `json:"spec"`
	// Secret has logins, under the keys of a Source's Secret.
	Secret map[string]string `json:"secret,omitempty"`
	// SecretVariables go into a Secret, which becomes the last of Spec.VariablesFrom.
	SecretVariables map[string]string `json:"secretVariables,omitempty"`
	// AllowPorts is as the flag --allow-ports.
	AllowPorts string `json:"allowPorts,omitempty"`
	// DryRun stores nothing, and answers a Review. With KeepNamespace, that renames a Compose project rather than
	// proposing the project's namespace.
	DryRun        bool `json:"dryRun,omitempty"`
	KeepNamespace bool `json:"keepNamespace,omitempty"`
}

// Review is what a new Source would do.
type Review struct {
	// Namespace, Spec and AllowPorts are those of the request with which it can be applied.
	Namespace  string        `json:"namespace"`
	Spec       delivery.Spec `json:"spec"`
	AllowPorts string        `json:"allowPorts,omitempty"`
	// Site names what it needs all rights for, if delivery.SiteNamespace was not asked for and is proposed.
	Site []string `json:"site,omitempty"`
	// Copied names the writable mounts whose files are copied into a volume once.
	Copied []string `json:"copied,omitempty"`

	Version delivery.Version `json:"version,omitzero"`
	Items   []Item           `json:"items,omitempty"`
}

// Item is an object or a Helm release that a Source would change. Action is "Create", "Update" or "Delete".
type Item struct {
	delivery.Item
	Action string `json:"action"`
	// Diff is a unified diff without secret values. It is left out if the answer would be too large.
	Diff string `json:"diff,omitempty"`
}

// Outcome is the answer.
type Outcome struct {
	// Error is why the errand has failed, and Status the HTTP status for that. The other fields are then not passed on.
	Error  string `json:"error,omitempty"`
	Status int    `json:"status,omitempty"`

	// Findings are about a project or a Review. If one is a refusal, nothing was changed.
	Findings []Finding `json:"findings,omitempty"`
	// Changes are those of a Preview or an Update.
	Changes []Change `json:"changes,omitempty"`
	// Starts are the services that do not run, and that a Preview or the dry run of an Order would start. Recreates are
	// the services whose containers a Preview would replace.
	Starts    []string `json:"starts,omitempty"`
	Recreates []string `json:"recreates,omitempty"`
	// Pulls is what `rookery compose pull` prints, for an Update.
	Pulls string `json:"pulls,omitempty"`
	// NotStarted says why a container of a project that was applied has not started.
	NotStarted string `json:"notStarted,omitempty"`

	// HostKey is that of an SSH server which is not known yet. No Source was made.
	HostKey *HostKey `json:"hostKey,omitempty"`
	// DeployKey is the public half of the SSH key that was made for a Source.
	DeployKey string `json:"deployKey,omitempty"`
	// Identity is its private half, if a dry run has made it. There is no Review until the request has it in its Secret.
	Identity string  `json:"identity,omitempty"`
	Review   *Review `json:"review,omitempty"`
}

// Finding is a [compose.Finding]. Its severity is "note", "warning" or "refusal".
type Finding struct {
	Severity string `json:"severity"`
	Path     string `json:"path,omitempty"`
	Message  string `json:"message"`
}

// Change is an object that would be written or deleted, without the values of a Secret. One of the two may be nil.
type Change struct {
	Before map[string]any `json:"before,omitempty"`
	After  map[string]any `json:"after,omitempty"`
}

// HostKey is trusted by repeating the request with KnownHosts in the Secret.
type HostKey struct {
	Fingerprints []string `json:"fingerprints"`
	KnownHosts   string   `json:"knownHosts"`
}
