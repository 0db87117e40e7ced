package check

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

// slow takes a minute for each answer.
type slow struct{ runtime.Runtime }

func (slow) Ping(ctx context.Context) error {
	select {
	case <-time.After(time.Minute):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (s slow) Info(ctx context.Context) (runtime.Info, error) {
	return runtime.Info{Name: "podman"}, s.Ping(ctx)
}

func TestEngineOfASlowBoard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		every := Versions{Check: func(runtime.Info) error { return nil }, Lacks: func(runtime.Info) []string { return nil }}
		if all := Engine(t.Context(), slow{}, "podman.sock", every); all[0].Level != OK {
			t.Errorf("%+v", all)
		}
	})
}
