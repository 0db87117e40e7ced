package runtime

import (
	"context"
	"time"
)

// Processes is a [Runtime] that lists the processes of a container, without running anything in it.
type Processes interface {
	// Processes returns those of a running container of a sandbox, by PID. s is as for [Runtime.Usage].
	Processes(ctx context.Context, s Sandbox, containerID string) ([]Process, error)
}

// Process is one of a container, with the numbers that it has on the machine.
type Process struct {
	PID, Parent int
	UID         uint64 // the effective one
	Started     time.Time
	CPU         time.Duration
	// Terminal is a name such as pts/0; empty: it has none.
	Terminal string
	// Command is its command line, or else its name in brackets.
	Command string
}
