// Package undo takes a workload back at a person's word, and says beforehand what that does: its version alone, or the
// whole update with its data, which the leader carries out. It is a client of the API, for `kubectl rollout undo` and
// the console's routes.
package undo

import (
	"fmt"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// Client has the rights of whoever asks for the undo.
type Client struct {
	API         kubernetes.Interface
	Checkpoints *checkpoint.Client
}

// NewClient makes one.
func NewClient(config *rest.Config) (c Client, err error) {
	if c.API, err = kubernetes.NewForConfig(config); err != nil {
		return c, fmt.Errorf("make client for an undo: %w", err)
	}
	c.Checkpoints, err = checkpoint.NewClient(config)
	return c, err
}

// Refusal is why an undo is not possible as things are.
type Refusal string

func (r Refusal) Error() string { return "nothing was changed, because " + string(r) }

func refuse(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// Plan is what an undo does.
type Plan struct {
	Workloads []Workload `json:"workloads"`
	// Notes say what does not go back, and what may bring the new version again.
	Notes []string `json:"notes"`

	// The rest is of an undo with data.
	Checkpoint string    `json:"checkpoint,omitempty"`
	TakenAt    time.Time `json:"takenAt,omitzero"`
	Claims     []Claim   `json:"claims,omitempty"`
	Served     bool      `json:"served,omitempty"`   // the application has had users since, who may lose writes
	UnderWay   bool      `json:"underWay,omitempty"` // the leader had been asked already
}

// Workload goes back to a revision, or is stopped because it came with the update.
type Workload struct {
	Kind     string   `json:"kind"`
	Name     string   `json:"name"`
	Revision int64    `json:"revision,omitempty"`
	Images   []string `json:"images,omitempty"`
	Stopped  bool     `json:"stopped,omitempty"`
}

// Claim is one of the update's.
type Claim struct {
	Name string `json:"name"`
	Fate Fate   `json:"fate"`
}

// Fate is what an undo does to a claim.
type Fate string

// The fates.
const (
	Restored Fate = "restored" // it loses all that was written since the Checkpoint
	Stays    Fate = "stays"    // it is not replicated, or is another project's
	Deleted  Fate = "deleted"  // by the update, and it gets its kept data when it is created again
)
