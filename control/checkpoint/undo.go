package checkpoint

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// ByCompose begins [Spec.By] for `rookery compose up`, and BySource for a Source. The name follows; that of a Source
// outside kube-system is NAMESPACE/NAME.
const ByCompose, BySource = "compose ", "source "

// Undo asks the leader to take an update back: its workloads, and its data if [Spec.Restore] has the same ID.
type Undo struct {
	ID string `json:"id"`
	// Reason is how the update has failed. It is empty if a user has asked.
	Reason string `json:"reason,omitempty"`
	// Workloads narrows it to these, as KIND/NAME. Empty: all.
	Workloads []string `json:"workloads,omitempty"`
	// Failed has the revision that has failed, by KIND/NAME.
	Failed map[string]string `json:"failed,omitempty"`
}

// Spares tells whether a revision of a workload is not the one that has failed, and so was applied since. It stays.
func (u *Undo) Spares(workload, revision string) bool {
	return u != nil && u.Failed[workload] != "" && u.Failed[workload] != revision
}

// Covers tells whether it is for a workload, as KIND/NAME.
func (u *Undo) Covers(workload string) bool {
	return len(u.Workloads) == 0 || slices.Contains(u.Workloads, workload)
}

// Undone says that the leader is through with an [Undo].
type Undone struct {
	ID string      `json:"id"`
	At metav1.Time `json:"at"`
	// Refused is why nothing was changed.
	Refused string `json:"refused,omitempty"`
	// Workloads have gone back or were stopped, and Left could not. Each is a few words that begin with KIND/NAME.
	Workloads []string `json:"workloads,omitempty"`
	Left      []string `json:"left,omitempty"`
}

// LeaderUndoes tells whether an [Undo] is carried out. A Source takes its updates back by itself.
func (c *Checkpoint) LeaderUndoes() bool {
	return c.Spec.By == "" || strings.HasPrefix(c.Spec.By, ByCompose)
}

// Undoing tells whether the leader has an [Undo] to carry out.
func (c *Checkpoint) Undoing() bool {
	undone := c.Status.Outcome.Undone
	return c.LeaderUndoes() && c.Spec.Undo != nil && (undone == nil || undone.ID != c.Spec.Undo.ID)
}

// TakesBack tells whether the version of one of its workloads is being taken back, by the leader or with its data.
func (c *Checkpoint) TakesBack(kind, name string) bool {
	return c.Undoing() && c.Spec.Undo.Covers(kind+"/"+name) ||
		c.Holding() && c.Affects(kind, name) && !c.dataOnly()
}

// dataOnly tells whether its last request for a restore leaves the versions as they are.
func (c *Checkpoint) dataOnly() bool { return c.Spec.Restore != nil && c.Spec.Restore.DataOnly }

// AskForUndo changes the spec so that one write asks for all of it.
func (c *Checkpoint) AskForUndo(reason string, withData bool) {
	c.Spec.Armed, c.Spec.Undo = false, &Undo{ID: rand.Text(), Reason: reason}
	if withData {
		c.Spec.Restore = &Request{ID: c.Spec.Undo.ID}
	}
}

// AskForGroupUndo is [Checkpoint.AskForUndo] for groups that have failed, with the data with which nothing has served.
func (c *Checkpoint) AskForGroupUndo(undo Undo, groups []VolumeGroup) {
	c.AskForUndo(undo.Reason, false)
	c.Spec.Undo.Failed = undo.Failed
	var claims []string
	for _, g := range groups {
		if c.Spec.Undo.Workloads = union(c.Spec.Undo.Workloads, g.Workloads); g.GoesBack(IfUnserved) {
			claims = union(claims, g.Claims)
		}
	}
	if len(claims) > 0 {
		c.Spec.Restore = &Request{ID: c.Spec.Undo.ID, Claims: claims, Unattended: IfUnserved}
	}
}

// UndoRestores tells whether data goes back, or has, with the last [Undo].
func (c *Checkpoint) UndoRestores() bool {
	answer := c.Status.Restore
	return c.Spec.Undo != nil && answer != nil && answer.ID == c.Spec.Undo.ID && answer.Refused == ""
}

// Step is what an undo does to one workload.
type Step struct {
	Workload
	History History
	// To is the version to go back to. nil: the workload came with the update, and is stopped.
	To *Version
}

// ErrNoHistory is that Kubernetes has deleted the version that the data belongs to.
var ErrNoHistory = errors.New("the version from before the update is not in its history any more")

// Steps are those for the workloads that do not have the version of the data. With [ErrNoHistory] it returns the others.
func (c *Client) Steps(ctx context.Context, cp *Checkpoint) (steps []Step, lacks error) {
	for _, w := range cp.Spec.Workloads {
		w.Namespace = cp.Namespace
		h, err := c.History(ctx, w)
		switch to := h.Version(w.Revision); {
		case err != nil:
			return nil, err
		case h.Object == nil, w.Revision != "" && h.Current() == w.Revision:
		case w.Revision != "" && to == nil:
			lacks = errors.Join(lacks, fmt.Errorf("%s/%s: %w (see revisionHistoryLimit)", w.Kind, w.Name, ErrNoHistory))
		default:
			steps = append(steps, Step{Workload: w, History: h, To: to})
		}
	}
	return steps, lacks
}

// RequestUndo is the first half of [Client.UndoWithData]. It does not wait, and changes nothing unless the Checkpoint
// is [Checkpoint.Restorable] and no undo is under way.
func (c *Client) RequestUndo(ctx context.Context, ref Ref) error {
	err := c.Change(ctx, ref, func(cp *Checkpoint) bool {
		asks := cp.Restorable() && !cp.Undoing() && cp.LeaderUndoes()
		if asks {
			cp.AskForUndo("", true)
		}
		return asks
	})
	if err != nil {
		return fmt.Errorf("ask for the undo of Checkpoint %s: %w", ref, err)
	}
	return nil
}

// UndoWithData has the leader take back the workloads and the volumes of a Checkpoint, and returns it when both are
// back. An undo that is under way is waited for instead. If ctx ends, the leader goes on.
func (c *Client) UndoWithData(ctx context.Context, ref Ref) (*Checkpoint, error) {
	if err := c.RequestUndo(ctx, ref); err != nil {
		return nil, err
	}
	for {
		cp, err := c.Get(ctx, ref)
		switch {
		case err != nil:
		case cp.Undoing() && backoff.Sleep(ctx, poll):
			continue
		case cp.Undoing():
			err = ctx.Err()
		case cp.UndoRestores():
			return cp, nil
		case cp.Status.Outcome.Undone != nil && cp.Status.Outcome.Undone.Refused != "":
			return nil, fmt.Errorf("nothing was changed: %s", cp.Status.Outcome.Undone.Refused)
		default:
			return nil, fmt.Errorf("the data of Checkpoint %s was not restored: try again", ref)
		}
		return nil, fmt.Errorf("follow the undo of Checkpoint %s, which continues without this command: %w", ref, err)
	}
}
