package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// pollPause is the time between two reads of a Source that is followed.
	pollPause = 250 * time.Millisecond
	// outage is how long a cluster may not answer before following it ends. An election or a restart is shorter.
	outage = time.Minute
)

// Follow prints what happens to a Source that has just been written, until it rests, and reads its last state into it.
// It is an error if the request was refused, a step fails, or the update was undone; not if it waits for its window
// or a hold. If ctx ends, the cluster goes on.
func (c *Client) Follow(ctx context.Context, source *delivery.Source, out io.Writer) error {
	request, asked := plan.Pending(source)
	said := ""
	for answered := time.Now(); ; {
		latest, err := c.Get(ctx, source.Namespace, source.Name)
		switch {
		case err == nil:
			*source, answered = *latest, time.Now()
		case apierrors.IsNotFound(err), apierrors.IsForbidden(err), time.Since(answered) > outage:
			return err
		}
		if answer := source.Status.Answer; asked && answer != nil && answer.ID == request.ID && answer.Refused != "" {
			return errors.New(answer.Refused)
		}
		if _, pending := plan.Pending(source); !pending && source.Status.ObservedGeneration >= source.Generation ||
			plan.Fails(source.Status, delivery.StepRun) {
			state, message := plan.State(source)
			over, err := rests(source, state, message, asked && request.Undo)
			if err != nil {
				return err
			}
			if message != said {
				said = message
				fmt.Fprintln(out, printable.Text(message))
			}
			if over {
				return dataNote(source, out)
			}
		}
		if !backoff.Sleep(ctx, pollPause) {
			return ctx.Err()
		}
	}
}

// rests reports whether nothing more happens without a cause, and as an error what has gone wrong.
func rests(source *delivery.Source, state, message string, undo bool) (bool, error) {
	status := source.Status
	switch state {
	case plan.Pulling, plan.Updating, plan.Undoing:
		return false, nil
	case plan.Waiting:
		return plan.Opens(source, time.Now()).After(time.Now()), nil
	case plan.Failing:
		if undo && !plan.Fails(status, delivery.StepUndo) && !plan.Fails(status, delivery.StepRun) {
			return true, nil // an origin that is out of reach is not the undo's failure
		}
		return true, errors.New(message)
	case plan.Failed:
		return true, errors.New(message)
	case plan.Undone:
		if !undo && !status.Rejected.ByHand {
			return true, fmt.Errorf("%s. %s", message, strings.TrimSpace(fmt.Sprintf(
				"%s The site runs %s. Changed variables wait for a newer version, or for: rookery sync now %s --retry",
				status.Rejected.Data, status.Current.Name, plan.Ref(source))))
		}
	}
	return true, nil
}

func dataNote(source *delivery.Source, out io.Writer) (err error) {
	if rejected := source.Status.Rejected; rejected != nil && rejected.Data != "" {
		_, err = fmt.Fprintln(out, printable.Text(rejected.Data))
	}
	return err
}
