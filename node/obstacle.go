package node

import (
	"context"
	"errors"
	"net/url"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

const (
	// retryTime is how long tries may fail for an unknown cause before a pod is blocked. It outlasts an election, and
	// a restart of the engine.
	retryTime = 30 * time.Second
	// arrivalTime is that for a missing object, which a controller may be about to create.
	arrivalTime = 5 * time.Second
	// A setup that takes longer than this is reported. Most are shorter, and each report costs two writes.
	slowVolumes = 3 * time.Second
	slowSandbox = 30 * time.Second
	// maxObstacle bounds a message, which every peer stores.
	maxObstacle = 1000
)

// obstacles are the last failures to set a pod up, under [wholePod], and to start each of its containers.
type obstacles map[string]podoptions.Obstacle

// fail notes that a try has failed, which began then. Tries that have failed for as long as patience block.
func (all obstacles) fail(key, reason, message string, began time.Time, patience time.Duration) {
	if last, failed := all[key]; failed && last.Reason != "" {
		began = last.Since
	}
	all[key] = podoptions.Obstacle{
		Reason: reason, Message: printable.Cut(message, maxObstacle), Since: began, Blocked: time.Since(began) >= patience,
	}
}

// noteSetup records the result of a task for the pod as a whole.
func (all obstacles) noteSetup(t plan.Task, hasSandbox bool, err error, message string) {
	reason := podoptions.FailedSandbox
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		delete(all, wholePod)
		return
	case errors.As(err, new(volume.UnderWay)):
		waits := printable.Cut("waits for its volumes: "+err.Error(), maxObstacle)
		all[wholePod] = podoptions.Obstacle{Message: waits, Since: t.Since}
		return
	case t.Kind == plan.SetupVolumes:
		reason = podoptions.FailedMount
	case t.Kind == plan.Attach, t.Kind == plan.RunSandbox && hasSandbox:
		reason = podoptions.FailedNetwork
	}
	all.fail(wholePod, reason, message, t.Since, setupPatience(err))
}

// errIsolated is why a pod does not start under [Config.Isolated].
var errIsolated = errors.New("this is a rehearsal of a restore, and a pod on the host's network could reach outside services")

// heldBack reports whether err is a rehearsal's refusal to start a pod.
func heldBack(err error) bool { return errors.Is(err, nas.ErrWithheld) || errors.Is(err, errIsolated) }

// setupPatience is 0 for what only a person can mend.
func setupPatience(err error) time.Duration {
	switch {
	case errors.Is(err, mounts.ErrHostPath), errors.As(err, new(mountpoint.Unmounted)), errors.Is(err, volume.ErrMissing),
		heldBack(err), errors.Is(err, runtime.ErrBadSysctl), errors.Is(err, runtime.ErrNoHandler):
		return 0
	case apierrors.IsNotFound(err), errors.As(err, new(*podoptions.LANFault)):
		return arrivalTime
	}
	return retryTime
}

// patience is 0, as Docker fails at once, unless the cause is known to pass.
func (f *waiting) patience() time.Duration {
	var refusal apierrors.APIStatus
	switch err := f.cause; {
	case f.reason == waitingForDevice, errors.Is(err, context.DeadlineExceeded), errors.Is(err, runtime.ErrUnavailable),
		errors.Is(err, runtime.ErrNotFound), // its image or sandbox was removed meanwhile
		errors.As(err, new(*url.Error)), errors.As(err, &refusal) && !apierrors.IsNotFound(err):
		return retryTime
	}
	return 0
}

// slowSetup returns the obstacle of a task that sets the pod up, and from when it is reported; zero: t is nil or no such task.
func slowSetup(t *task) (_ podoptions.Obstacle, from time.Time) {
	switch {
	case t == nil:
	case t.Kind == plan.SetupVolumes:
		return podoptions.Obstacle{Message: "waits for its volumes", Since: t.Since}, t.Since.Add(slowVolumes)
	case t.Kind == plan.RunSandbox, t.Kind == plan.Attach, t.Kind == plan.RemoveSandbox:
		return podoptions.Obstacle{Message: "waits for its sandbox", Since: t.Since}, t.Since.Add(slowSandbox)
	}
	return podoptions.Obstacle{}, time.Time{}
}

// of returns why a container that is to run does not: the pod's obstacle, an init container's, or its own. podTask may be nil.
func (all obstacles) of(pod *v1.Pod, name string, podTask *task, now time.Time) (_ podoptions.Obstacle, found bool) {
	o, found := all[wholePod]
	if slow, from := slowSetup(podTask); !found && !from.IsZero() && !now.Before(from) {
		o, found = slow, true
	}
	if !found {
		o, found = all[orphanedKey]
	}
	for _, init := range pod.Spec.InitContainers {
		if !found {
			o, found = all[init.Name]
		}
	}
	if !found {
		o, found = all[name]
	}
	return o, found
}
