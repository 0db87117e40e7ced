package check

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// usualAnswer is enough for Podman to say what it is, on a machine that is not slow.
	usualAnswer = 10 * time.Second
	// slowAnswer is for a board that boots from an SD card, where Podman alone takes a minute to start.
	slowAnswer = 2 * time.Minute
	// slowPing tells a slow machine from one with a container that hangs: that holds up no ping.
	slowPing = 500 * time.Millisecond
)

// errHeldUp says that the engine answers a ping, and does not say what it is.
var errHeldUp = errors.New("answers a ping, but `podman info` times out")

// ask asks the engine what it is, with more patience once the machine has shown to be slow.
func ask(ctx context.Context, rt runtime.Runtime) (runtime.Info, error) {
	info := func(within time.Duration) (runtime.Info, error) {
		call, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		return rt.Info(call)
	}
	answer, err := info(usualAnswer)
	if !errors.Is(err, context.DeadlineExceeded) {
		return answer, err
	}
	began := time.Now()
	call, cancel := context.WithTimeout(ctx, slowAnswer)
	defer cancel()
	if rt.Ping(call) != nil {
		return answer, err
	}
	if time.Since(began) > slowPing {
		answer, err = info(slowAnswer)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w (%w)", errHeldUp, err)
	}
	return answer, err
}
