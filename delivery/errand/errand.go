// Package errand is what the daemon and the program cmd/delivery tell each other when a user of the console asks for work
// that needs compose-go or go-git. peer/errands takes the request, supervise starts the program in its jail, and perform
// is the program's part.
//
// The program has no credentials. It inherits a socket on which the daemon answers as the API would answer that user.
package errand

import (
	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/delivery"
)

// Socket is the program's file descriptor of its connection to the daemon, which speaks HTTP/2 without TLS.
const Socket = 3

// The verbs for a Compose project. All but Preview and Delete are those of `rookery compose`.
const (
	Preview = "preview"
	Up      = "up"
	Down    = "down"
	Delete  = "delete"
	Start   = "start"
	Stop    = "stop"
	Restart = "restart"
)

// Errand has either Source, or Verb and Project.
type Errand struct {
	Namespace string
	Verb      string
	Project   Project
	Source    *Source
}

// Project is the body of a request about a Compose project. Only Preview and Up have one.
type Project struct {
	compose.Files
	// Base is the version of the stored files that were edited; empty for a project that has none.
	Base string `json:"base,omitempty"`
}

// Source is the body of a request for what `rookery sync add` does.
type Source struct {
	Name string        `json:"name"`
	Spec delivery.Spec `json:"spec"`
	// Secret has logins, under the keys of a Source's Secret.
	Secret map[string]string `json:"secret,omitempty"`
}

// Outcome is the answer.
type Outcome struct {
	// Error is why the errand has failed, and Status the HTTP status for that. The other fields are then not passed on.
	Error  string `json:"error,omitempty"`
	Status int    `json:"status,omitempty"`

	// Findings are about a project. If one is a refusal, nothing was changed.
	Findings []Finding `json:"findings,omitempty"`
	// Changes are those of a Preview.
	Changes []Change `json:"changes,omitempty"`
	// NotStarted says why a container of a project that was applied has not started.
	NotStarted string `json:"notStarted,omitempty"`

	// HostKey is that of an SSH server which is not known yet. No Source was made.
	HostKey *HostKey `json:"hostKey,omitempty"`
	// DeployKey is the public half of the SSH key that was made for a Source.
	DeployKey string `json:"deployKey,omitempty"`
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
