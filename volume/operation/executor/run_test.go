package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/operation"
)

func TestTheNextRunGoesOnFromTheStoredPosition(t *testing.T) {
	for at, want := range map[operation.Position]string{
		{}:                         "lock copy-ahead stop-pods commit release: <nil>",
		{Step: operation.StopPods}: "stop-pods commit release: <nil>",
		{Step: operation.Release}:  "release: <nil>",
		{Step: operation.StopPods, Failure: "refused"}: "release: refused",
	} {
		journal, got := &unstored{turn: t.Context(), status: operation.Status{Position: at}}, ""
		note := func(_ context.Context, run *Run) error { got += string(run.Step()) + " "; return nil }
		err := Execute(t.Context(), journal, Plan{Lock: note, CopyAhead: note, StopPods: note, Commit: note,
			Release: func(_ context.Context, _ *Run, failure error) error { got += "release: "; return failure }})
		if got += fmt.Sprint(err); got != want {
			t.Errorf("from %+v: %q, want %q", at, got, want)
		}
	}
}

func TestAFailureIsStoredBeforeTheRelease(t *testing.T) {
	journal, refused := Unstored(io.Discard), errors.New("refused")
	var stored operation.Position
	err := Execute(t.Context(), journal, Plan{
		StopPods: func(context.Context, *Run) error { return refused },
		Commit:   func(context.Context, *Run) error { return errors.New("it has gone on") },
		Release: func(_ context.Context, _ *Run, failure error) error {
			stored = journal.Status().Position
			return failure
		},
	})
	if !errors.Is(err, refused) || stored != (operation.Position{Step: operation.StopPods, Failure: "refused"}) {
		t.Errorf("%v, after %+v", err, stored)
	}
}
