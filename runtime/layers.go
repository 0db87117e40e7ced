package runtime

import (
	"context"
	"errors"
)

// ErrLogNotKept is about a layer that has moved without all lines of its logs.
var ErrLogNotKept = errors.New("the log of the last run was not kept")

// Layers is a [Runtime] whose containers can pass their writable layers on. No file of them is copied.
type Layers interface {
	Runtime
	// MoveLayer atomically gives the layer of a container that has ended, or of a holder, to a container that was never
	// started. It does nothing, and returns false, if from is gone, has no layer any more, or has another image.
	// The logs of the layer's runs go with it: see [LogOptions].
	MoveLayer(ctx context.Context, from, to string) (bool, error)
	// HoldLayer moves the layer of a container, if it has one, to a new holder with these labels: a container that is
	// in no sandbox and never runs. Logs reads all runs of its layer, and RemoveContainer removes it.
	HoldLayer(ctx context.Context, from Container, labels map[string]string) (bool, error)
	// Holders lists them.
	Holders(ctx context.Context) ([]Container, error)
}
