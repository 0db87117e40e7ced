package runtime

import (
	"context"
	"syscall"
)

// Controls is a [Runtime] that acts on a running container without ending it. It is an error if the container does not run.
type Controls interface {
	Runtime
	// SignalContainer sends a signal to the container's first process.
	SignalContainer(ctx context.Context, id string, signal syscall.Signal) error
	// PauseContainer freezes all processes of the container, or thaws them. It leaves the freezer of the sandbox as it
	// is, and the other way round. A paused container is [Running], and has to be thawed before it is stopped. Idempotent.
	PauseContainer(ctx context.Context, id string, paused bool) error
}
