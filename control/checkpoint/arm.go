package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// answerTime is how long the leader may take to look at a new Checkpoint. That covers an election.
const answerTime = 30 * time.Second

// ErrUnanswered reports that the leader has not looked at a Checkpoint in time.
var ErrUnanswered = errors.New("the leader has not armed Checkpoint")

// Arm arms a Checkpoint of one name in each namespace in which the workloads have replicated volumes, and returns
// these. claims are those that the new version mounts: a workload that does not exist yet may take one over.
//
// It is called before anything is changed, and may be repeated until [Client.Close]. After that, another update needs
// another name. If a volume cannot be snapshotted now, that is the error, and what this call has armed is deleted.
//
// amend changes each Checkpoint before it is created.
func (c *Client) Arm(ctx context.Context, amend func(*Checkpoint), name, by string, workloads []Workload,
	claims ...Ref) ([]Ref, error) {
	wanted, err := c.draft(ctx, name, by, workloads, claims)
	if err != nil {
		return nil, err
	}
	for _, cp := range wanted {
		amend(cp)
	}
	var created, armed, empty []Ref
	for i := 0; err == nil && i < len(wanted); i++ {
		if _, err = c.Create(ctx, wanted[i]); err == nil {
			created = append(created, wanted[i].Ref())
		} else if apierrors.IsAlreadyExists(err) {
			err = nil
		} else {
			err = fmt.Errorf("create Checkpoint %s: %w", wanted[i].Ref(), err)
		}
	}
	for i := 0; err == nil && i < len(wanted); i++ {
		var covers bool
		if covers, err = c.awaitArmed(ctx, wanted[i].Ref()); covers {
			armed = append(armed, wanted[i].Ref())
		} else {
			empty = append(empty, wanted[i].Ref())
		}
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		return nil, errors.Join(err, c.Close(ctx, created))
	}
	return armed, c.Close(ctx, empty)
}

// draft returns a Checkpoint for each namespace that may have replicated volumes.
func (c *Client) draft(ctx context.Context, name, by string, workloads []Workload, claims []Ref) (
	all []*Checkpoint, err error) {
	byNamespace := map[string][]Workload{}
	for _, w := range workloads {
		if !slices.Contains(byNamespace[w.Namespace], w) {
			byNamespace[w.Namespace] = append(byNamespace[w.Namespace], w)
		}
	}
	var namespaces []string
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		var mounted []string
		for _, claim := range claims {
			if claim.Namespace == namespace {
				mounted = append(mounted, claim.Name)
			}
		}
		spec, err := c.specOf(ctx, namespace, byNamespace[namespace], mounted)
		if err != nil {
			return nil, err
		} else if spec.By, spec.Armed = by, true; len(spec.Claims) == 0 {
			continue
		}
		spec.Required = strings.HasPrefix(by, ByCompose) // a Source goes by its undo policy
		namespaces = append(namespaces, namespace)
		all = append(all, &Checkpoint{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: spec})
	}
	for i := 0; len(all) > 1 && i < len(all); i++ {
		all[i].Spec.Namespaces = namespaces
	}
	return all, nil
}

// specOf returns the workloads of a namespace that have not opted out, with their revisions and claims.
func (c *Client) specOf(ctx context.Context, namespace string, of []Workload, mounted []string) (spec Spec, err error) {
	if spec.Claims, err = c.Coverable(ctx, namespace, of, mounted...); err != nil || len(spec.Claims) == 0 {
		return spec, err
	}
	var optedOut []Workload
	if spec.Workloads, optedOut, err = c.withRevisions(ctx, namespace, of); err != nil || len(optedOut) == 0 {
		return spec, err
	}
	theirs, err := Claims(ctx, c.api, namespace, optedOut)
	if err == nil {
		mounted = slices.DeleteFunc(mounted, func(claim string) bool { return slices.Contains(theirs, claim) })
		spec.Claims, err = c.Coverable(ctx, namespace, spec.Workloads, mounted...)
	}
	return spec, err
}

// awaitArmed waits until the leader has seen a Checkpoint, and tells whether that covers a volume.
func (c *Client) awaitArmed(ctx context.Context, ref Ref) (covers bool, err error) {
	for try, deadline := 0, time.Now().Add(answerTime); time.Now().Before(deadline); try++ {
		cp, err := c.Get(ctx, ref)
		switch {
		case apierrors.IsNotFound(err): // this peer may lag behind the leader
		case err != nil:
			return false, fmt.Errorf("read Checkpoint %s: %w", ref, err)
		case !cp.Spec.Armed || cp.DeletionTimestamp != nil || cp.Status.Restore != nil && cp.Status.Phase != Taken:
			return false, fmt.Errorf("the Checkpoint %s is that of an earlier update: delete it, or try again", ref)
		case cp.Status.Phase == Armed && cp.Status.Message != "":
			return false, fmt.Errorf("the volumes of namespace %s cannot be snapshotted before the update: %s",
				ref.Namespace, cp.Status.Message)
		case cp.Status.Phase != "":
			return len(cp.Status.Volumes) > 0, nil
		}
		if !backoff.Sleep(ctx, min(time.Duration(1+try)*firstPoll, poll)) {
			return false, ctx.Err()
		}
	}
	return false, fmt.Errorf("%w %s within %s: `rookery status` says what is wrong", ErrUnanswered, ref, answerTime)
}

// Close says that the update is over. A Checkpoint that was taken stays until it expires, and so does one that could
// not be, which is a problem in `rookery status`. Others are deleted. One that does not exist is no error.
// One that blocks an update which the leader has to take back is left to the leader.
func (c *Client) Close(ctx context.Context, refs []Ref) error {
	var errs []error
	for _, ref := range refs {
		if err := c.close(ctx, ref); err != nil && !apierrors.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("close Checkpoint %s: %w", ref, err))
		}
	}
	return errors.Join(errs...)
}

func (c *Client) close(ctx context.Context, ref Ref) error {
	err := c.Change(ctx, ref, func(cp *Checkpoint) bool {
		was := cp.Spec.Armed && !(cp.Blocks() && cp.LeaderUndoes())
		cp.Spec.Armed = false
		return was
	})
	if err != nil {
		return err
	}
	cp, err := c.Get(ctx, ref)
	if err == nil && cp.Unused() { // the leader would delete it too, but its name may be needed at once
		err = c.Delete(ctx, cp)
	}
	if apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// Unused tells whether it is disarmed, and has neither data nor a failure to report.
func (c *Checkpoint) Unused() bool {
	switch c.Status.Phase {
	case "", Armed, Taking:
		return !c.Spec.Armed
	case Skipped:
		return !c.Spec.Armed && len(c.Status.Volumes) == 0
	}
	return false
}
