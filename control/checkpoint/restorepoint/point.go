// Package restorepoint is the one way back to earlier data. It lists snapshots, checkpoints, kept data and backups as
// restore points, and chooses among them by name or by time. Package peer/routes/storage serves that and runs the restore, and
// package rewind puts the data into the claims.
package restorepoint

import (
	"time"

	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// The kinds of restore points. Each begins the names of its points.
const (
	Snapshot   = "snapshot"
	Checkpoint = "checkpoint"
	Kept       = "kept"
	Backup     = "backup"
)

// Point is the data that some claims of a namespace had at one time.
type Point struct {
	Name      string    `json:"name"` // KIND/NAME
	Kind      string    `json:"kind"`
	Namespace string    `json:"namespace"`
	At        time.Time `json:"at"`
	// SetAside is when kept data stopped being its claims'. At is then the time of its last change.
	SetAside time.Time `json:"setAside,omitzero"`
	Reason   string    `json:"reason"` // why it exists, for a person
	Places   []string  `json:"places"` // the peers that have it, or where the backup is stored
	Claims   []string  `json:"claims"`
	// Aliases has [inventory.Volume.Alias] for those of Claims that have one.
	Aliases map[string]string `json:"aliases,omitempty"`
	// Data says where each claim's is.
	Data map[string]inventory.Kept `json:"-"`
}

// List has the newest point first.
type List struct {
	Items []Point `json:"items"`
	// Warnings say which points may be missing, and why.
	Warnings []string `json:"warnings,omitempty"`
}

// Request asks for a restore in a namespace. It has either Point or At.
type Request struct {
	// Of is a claim's name, or a workload as KIND/NAME. Empty: the whole namespace, which is what a Compose project is.
	Of string `json:"of,omitempty"`
	// Point is a name, or several with commas between them that have no claim in common.
	Point string `json:"point,omitempty"`
	// At chooses the newest data that is not later.
	At time.Time `json:"at,omitzero"`
	// As is a new claim that gets the data of one claim. Empty: the claims themselves get it.
	As     string `json:"as,omitempty"`
	DryRun bool   `json:"dryRun,omitempty"`
	// Agreed is the ID of the plan that a person has seen. Without it no data is replaced.
	Agreed string `json:"agreed,omitempty"`
}

// Plan is the answer to a dry run.
type Plan struct {
	ID    string `json:"id"`
	Steps []Step `json:"steps"`
	// Notes are sentences on what else happens, such as which pods restart, and warnings.
	Notes []string `json:"notes"`
}

// Step is what happens to the data of one claim.
type Step struct {
	Claim string    `json:"claim"`
	Point string    `json:"point"`
	At    time.Time `json:"at"`
	// To is the claim that gets the data. Replaces: it exists, and what it has now is kept. Otherwise it is created.
	To       string `json:"to"`
	Replaces bool   `json:"replaces"`
	Alias    string `json:"alias,omitempty"` // of To
}

// KeptRequest asks for the restore of kept data by its ID alone. Its claims are NAME or NAMESPACE/NAME.
type KeptRequest struct {
	Claim string `json:"claim"`
	As    string `json:"as"`
	// Replace are the claims (NAMESPACE/NAME) whose data the person has agreed to replace. No other's is.
	Replace []string `json:"replace"`
	DryRun  bool     `json:"dryRun"`
}

// KeptPlan is the answer to its dry run.
type KeptPlan struct {
	Created  []string `json:"created"`
	Replaced []string `json:"replaced"`
	Notes    []string `json:"notes"`
}
