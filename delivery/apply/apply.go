// Package apply makes the cluster hold a rendered revision: objects by server-side apply, charts as Helm releases,
// and Compose projects through compose/deploy. It also previews, prunes, and judges health. It acts with the rights
// of the Source's ServiceAccount, keeps no state of its own, and each method may be interrupted and repeated.
package apply

import (
	"context"
	"errors"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/delivery/render"
)

// Config says for which Source, and with whose rights.
type Config struct {
	// REST impersonates the Source's ServiceAccount.
	REST *rest.Config
	// Own is the program's own identity. It is only used to survey the peers for a Compose project.
	Own    *rest.Config
	Source *delivery.Source
	// Logins is the .dockerconfigjson of the Source's Secret, for the images of Compose projects. It may be nil.
	Logins []byte
	// Log may be nil.
	Log *slog.Logger
}

// Applier applies the revisions of one Source. It is not safe for concurrent use.
type Applier struct{}

// Preview is what applying a revision would do.
type Preview struct {
	// Items are all that the revision has, for the inventory.
	Items []delivery.Item
	// Changes are the Items that would be written.
	Changes []Change
	// Pods are the revision's pod templates.
	Pods []Pod
	// Workloads are its Deployments, StatefulSets, DaemonSets, Jobs and CronJobs, also those in releases and projects.
	Workloads []delivery.Item
	// Warnings are doubts of the API server and of the translation of Compose projects.
	Warnings []string
}

// Action is what happens to an Item.
type Action string

// The Actions.
const (
	Create Action = "Create"
	Update Action = "Update"
)

// Change is an Item that differs from the cluster's.
type Change struct {
	delivery.Item
	Action Action
	// Diff is a unified diff, without the values of Secrets.
	Diff string
}

// Pod is a pod template, with what is needed to pull its images.
type Pod struct {
	Namespace string
	Spec      corev1.PodSpec
	// Logins are the .dockerconfigjson of its pull Secrets, from the revision or else from the cluster.
	Logins [][]byte
}

// Ailment is why an Item is not healthy.
type Ailment struct {
	delivery.Item
	// Failed is true if waiting will not help.
	Failed bool
	// Progressing is true for a rollout in a timed or manual step, for which no timeout should run.
	Progressing bool
	Why         string
}

// New makes no request.
func New(cfg Config) (*Applier, error) { return &Applier{}, nil }

// Preview is a server-side dry run.
func (a *Applier) Preview(ctx context.Context, contents *render.Contents) (*Preview, error) {
	return nil, errors.ErrUnsupported
}

// Apply writes what differs.
func (a *Applier) Apply(ctx context.Context, contents *render.Contents) error {
	return errors.ErrUnsupported
}

// Prune deletes what has left the Source.
func (a *Applier) Prune(ctx context.Context, gone []delivery.Item, withData bool) (retained []delivery.Item, err error) {
	return nil, errors.ErrUnsupported
}

// Health returns no Ailment if all items are healthy.
func (a *Applier) Health(ctx context.Context, items []delivery.Item) ([]Ailment, error) {
	return nil, errors.ErrUnsupported
}

// Fingerprint changes when one of the items is edited or deleted.
func (a *Applier) Fingerprint(ctx context.Context, items []delivery.Item) (string, error) {
	return "", errors.ErrUnsupported
}

// Items are those of a Preview, without a dry run.
func (a *Applier) Items(ctx context.Context, contents *render.Contents) ([]delivery.Item, error) {
	return nil, errors.ErrUnsupported
}

// Revert is Apply for an undo.
func (a *Applier) Revert(ctx context.Context, contents *render.Contents) error {
	return errors.ErrUnsupported
}

// Temporary tells whether an error says nothing about the revision.
func Temporary(err error) bool { return false }
