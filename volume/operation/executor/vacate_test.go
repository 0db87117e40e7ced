package executor_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// No plan stops a pod or reserves a volume while a program has a file open in its live folder.
func TestPlansWaitForOpenFiles(t *testing.T) {
	for _, kind := range []string{"move", "restore", "undo", "automatic undo", "drain"} {
		for _, end := range []string{"closed", "cancelled", "silent"} {
			if end == "cancelled" && strings.HasSuffix(kind, "undo") {
				continue
			}
			t.Run(kind+", "+end, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { waitForOpenFile(t, kind, end) })
			})
		}
	}
}

func waitForOpenFile(t *testing.T, kind, end string) {
	w := newWorld(t)
	var open atomic.Bool
	open.Store(true)
	w.store.Vacate = func(_ context.Context, claims []string) (string, error) {
		switch {
		case open.Load() && strings.Join(claims, ",") == claim:
			return "less (7) has files open", nil
		case end == "silent":
			return "", errors.New("h1 does not answer")
		}
		return "", nil
	}
	pass := func(d time.Duration) {
		for range d / pace {
			time.Sleep(pace)
			w.tick()
		}
	}
	go (&leaders{world: w}).run(t.Context())
	pod := w.pod().UID
	untouched := func() bool {
		return w.pod().UID == pod && w.pod().DeletionTimestamp == nil && w.record().Primary() == "h1" && w.record().Restore.Name == ""
	}
	must(0, submitters[kind](w, "first"))
	pass(2 * time.Minute)
	op := must(w.store.List())[0]
	if !untouched() || !strings.Contains(op.Waiting, "less (7)") {
		t.Fatalf("untouched: %v; it waits for %q, and has ended with %q", untouched(), op.Waiting, op.Error)
	}
	if end == "cancelled" {
		must(0, w.store.Cancel(t.Context(), op.ID))
	} else {
		open.Store(false)
	}
	pass(2 * time.Minute)
	op = must(w.store.List())[0]
	if cancelled := end == "cancelled"; op.Ended == nil || untouched() != cancelled || (op.Error != "") != cancelled || w.record().Target != "" {
		t.Errorf("untouched: %v, with the target %q, after %+v", untouched(), w.record().Target, op.Status)
	}
}
