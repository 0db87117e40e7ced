// Package pipeline takes the steps that apps/delivery/plan chooses for one Source, until there is nothing to do. It writes
// the status before each step that changes the cluster, and each step can be repeated, so a run may end anywhere.
// apps/delivery/run gives it the real origin and cluster.
package pipeline

import (
	"context"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
)

// Site is all that the pipeline acts on. Revisions are named by their digests.
type Site struct {
	Revisions
	Cluster
	Data
	// Save writes the status, if the Source has not changed since it was read, and updates its resource version.
	Save func(context.Context, *delivery.Source) error
	// Edited reports whether the Source has changed since then. A long run ends if it has.
	Edited func(context.Context, *delivery.Source) bool
}

// Revisions are the origin, and the files that the cluster keeps of it.
type Revisions interface {
	// Latest is cheap. It changes whenever Fetch would return something else, and is empty if the origin has nothing yet.
	Latest(context.Context) (string, error)
	// Fetch fetches, verifies and renders. Its error is a *StepError, unless the origin was not reached.
	Fetch(context.Context) (delivery.Revision, error)
	// Store puts the files of the revision that was fetched last into the cluster, unless they are there.
	Store(context.Context) error
	// Retain deletes the files of all other revisions.
	Retain(ctx context.Context, digests []string) error
}

// Cluster is where revisions are applied.
type Cluster interface {
	Preview(ctx context.Context, digest string) (plan.Preview, error)
	// Pull makes sure that the site has the images.
	Pull(ctx context.Context, digest string) error
	// Apply writes what differs. With revert it waits for no pod, since these may be held.
	Apply(ctx context.Context, digest string, revert bool) error
	Items(ctx context.Context, digest string) ([]delivery.Item, error)
	// Prune deletes items, and returns those that it leaves because they hold data.
	Prune(ctx context.Context, gone []delivery.Item, withData bool) (retained []delivery.Item, _ error)
	Health(context.Context, []delivery.Item) ([]plan.Ailment, error)
	// Fingerprint is cheap, and changes when an item is edited or deleted.
	Fingerprint(context.Context, []delivery.Item) (string, error)
}

// Data are the checkpoints of volumes; see package checkpoint. All methods are idempotent.
type Data interface {
	Arm(ctx context.Context, name string, workloads []delivery.Item) ([]delivery.Checkpoint, error)
	Outcomes(context.Context, []delivery.Checkpoint) ([]plan.Outcome, error)
	Close(context.Context, []delivery.Checkpoint) error
	// Restore takes the data back, and holds the workloads' pods until Release. Unless a person has asked, that is only
	// the groups that the Source's policy restores.
	// After an error other than a *NotRestoredError, the restore may go on.
	Restore(context.Context, []delivery.Checkpoint) (kept []string, _ error)
	Release(context.Context, []delivery.Checkpoint) error
}

// NotRestoredError says that a restore has changed nothing, and never will. Later is true if one may succeed later.
type NotRestoredError struct {
	Later bool
	Err   error
}

func (e *NotRestoredError) Error() string { return e.Err.Error() }

// FinalError is an error of Cluster.Apply after which another attempt would not help, and might repeat a hook.
type FinalError struct{ Err error }

func (e *FinalError) Error() string { return e.Err.Error() }

// StepError says that a version of the origin cannot be used.
type StepError struct {
	Step delivery.Step
	// Version is its name, if that is known.
	Version string
	Err     error
}

func (e *StepError) Error() string { return e.Err.Error() }
func (e *StepError) Unwrap() error { return e.Err }
