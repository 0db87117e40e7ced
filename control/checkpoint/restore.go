package checkpoint

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

var (
	// ErrGone is that a Checkpoint has no data: it was never taken, has expired, or a snapshot or claim was deleted.
	// Nothing has changed.
	ErrGone = errors.New("the data from before the update is not there")
	// ErrRefused is that a restore cannot begin now. Nothing has changed, and it may be tried again.
	ErrRefused = errors.New("the data cannot be restored now")
)

// Restore puts the volumes of Checkpoints of one name back, all or none, and returns the IDs of the kept data that
// has what they had until then. It returns when they are [Held], until [Client.Release]. A volume is restored only
// once: a further call waits for that restore, and changes nothing.
//
// After an error other than [ErrGone] and [ErrRefused] the restore may go on: call Restore again.
//
// A policy selects the groups to restore; "" selects all. The error is [ErrGone] if it selects none.
func (c *Client) Restore(ctx context.Context, refs []Ref, policy Policy) (kept []string, err error) {
	id, err := c.RequestRestore(ctx, refs, policy)
	if err != nil {
		return nil, err
	}
	for _, ref := range refs {
		some, err := c.awaitHeld(ctx, ref, id)
		if err != nil {
			return nil, err
		}
		kept = append(kept, some...)
	}
	slices.Sort(kept)
	return slices.Compact(kept), nil
}

func inUse(ref Ref) error {
	return fmt.Errorf("%w: another restore of Checkpoint %s has come first: see `rookery status`", ErrRefused, ref)
}

// RequestRestore is the first half of [Client.Restore]. It does not wait, and returns the ID that the [Answer] will have.
func (c *Client) RequestRestore(ctx context.Context, refs []Ref, policy Policy) (id string, err error) {
	request, err := c.request(ctx, refs)
	if err != nil {
		return "", err
	}
	request.Unattended = policy
	for _, ref := range refs {
		err := c.Change(ctx, ref, func(cp *Checkpoint) bool {
			asked := cp.Spec.Restore != nil && cp.Spec.Restore.ID == request.ID && cp.Spec.Restore.Unattended == policy
			cp.Spec.Restore = &request
			return !asked && cp.Restorable()
		})
		if err != nil {
			return "", fmt.Errorf("ask for the restore of Checkpoint %s: %w", ref, err)
		}
	}
	return request.ID, nil
}

// request returns the request that is under way for Checkpoints, or a new one.
func (c *Client) request(ctx context.Context, refs []Ref) (Request, error) {
	var all []*Checkpoint
	var lacks error
	fresh := Request{ID: rand.Text()}
	for _, ref := range refs {
		cp, err := c.Get(ctx, ref)
		switch {
		case apierrors.IsNotFound(err):
			lacks = fmt.Errorf("%w: Checkpoint %s was never taken, has expired or was deleted", ErrGone, ref)
			continue
		case err != nil:
			return fresh, fmt.Errorf("read Checkpoint %s: %w", ref, err)
		case ref.Name != refs[0].Name:
			return fresh, fmt.Errorf("the Checkpoints %s and %s belong to different updates", refs[0], ref)
		case cp.dataOnly() && (cp.Asks() || cp.Holding()):
			return fresh, inUse(ref)
		case cp.Restored() && !cp.Restorable():
			return Request{ID: cp.Status.Restore.ID}, nil // the others follow by themselves
		case !cp.Restorable():
			lacks = fmt.Errorf("%w: Checkpoint %s was not taken", ErrGone, ref)
		}
		all, fresh.Namespaces = append(all, cp), append(fresh.Namespaces, ref.Namespace)
	}
	slices.Sort(fresh.Namespaces)
	if i := slices.IndexFunc(all, func(cp *Checkpoint) bool { return cp.Spec.Restore != nil }); i >= 0 {
		earlier := *all[i].Spec.Restore
		over := func(cp *Checkpoint) bool {
			return cp.Status.Restore != nil && cp.Status.Restore.ID == earlier.ID ||
				cp.Spec.Restore != nil && cp.Spec.Restore.ID == earlier.ID && cp.Spec.Restore.Release
		}
		if slices.Equal(earlier.Namespaces, fresh.Namespaces) && !slices.ContainsFunc(all, over) {
			return earlier, lacks
		}
	}
	return fresh, lacks
}

func (c *Client) awaitHeld(ctx context.Context, ref Ref, id string) (kept []string, err error) {
	for waits := "the leader has not started the restore"; ; {
		cp, err := c.Get(ctx, ref)
		if err != nil {
			return nil, fmt.Errorf("follow the restore of Checkpoint %s (%s): %w", ref, waits, err)
		}
		switch answer := cp.Status.Restore; {
		case answer == nil || answer.ID != id:
			if request := cp.Spec.Restore; request == nil || request.ID != id {
				return nil, fmt.Errorf("the request to restore Checkpoint %s was withdrawn or replaced", ref)
			}
		case answer.Gone:
			return nil, fmt.Errorf("%w: %s", ErrGone, answer.Refused)
		case answer.Refused != "":
			return nil, fmt.Errorf("%w: %s", ErrRefused, answer.Refused)
		case cp.Status.Phase == Restoring:
			waits = "it is under way. " + cp.Status.Message
		default:
			return answer.Kept, nil
		}
		if !backoff.Sleep(ctx, poll) {
			return nil, fmt.Errorf("follow the restore of Checkpoint %s (%s): %w", ref, waits, ctx.Err())
		}
	}
}

// Release lets pods of the workloads' current templates start, as soon as the volumes are back. It withdraws a restore
// that has not begun. It does not wait, and does nothing to Checkpoints that do not exist or were not to be restored.
func (c *Client) Release(ctx context.Context, refs []Ref) error {
	var errs []error
	for _, ref := range refs {
		err := c.Change(ctx, ref, func(cp *Checkpoint) bool {
			if cp.Spec.Restore == nil && cp.Holding() { // somebody has removed the request
				cp.Spec.Restore = &Request{ID: cp.Status.Restore.ID}
			}
			if cp.Spec.Restore == nil || cp.Spec.Restore.Release {
				return false
			}
			cp.Spec.Restore.Release = true
			return true
		})
		if err != nil && !apierrors.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("release Checkpoint %s: %w", ref, err))
		}
	}
	return errors.Join(errs...)
}
