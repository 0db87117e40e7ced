package podman

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/containers/image/v5/docker"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Podman retries a registry that answers 429 for two minutes, and says nothing meanwhile. So a pull without a first layer
// after suspectAfter has its registry asked, for probeTime. An ordinary pull costs no further request.
const suspectAfter, probeTime = 5 * time.Second, 4 * time.Second

// unlessLimited calls pull with a context that ends if the registry of name turns out to be at its rate limit.
func (r *Runtime) unlessLimited(ctx context.Context, name string, auth *runtime.RegistryAuth, pull func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	probe, endProbe := context.WithCancel(ctx)
	defer endProbe()
	limited := fmt.Errorf("pull image %s: its registry answers 429 Too Many Requests: its rate limit is used up", name)
	timer := time.AfterFunc(suspectAfter, func() {
		if r.isLimited(probe, name, auth) && probe.Err() == nil {
			cancel(limited)
		}
	})
	defer timer.Stop()
	err := pull(stall.OnProgress(ctx, func() { timer.Stop(); endProbe() }))
	if err != nil && context.Cause(ctx) == limited {
		return limited
	}
	return err
}

// isLimited asks for a manifest. containers/image does not show a 429 either while it retries, but that is the only time
// that it sleeps. There it returns the context's error, where a request would return the context's cause.
func (r *Runtime) isLimited(ctx context.Context, name string, auth *runtime.RegistryAuth) bool {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(probeTime, func() { cancel(errors.New("the registry is slow")) }).Stop()
	_, _, err := readManifest(ctx, r.system(auth), name)
	return errors.Is(err, docker.ErrTooManyRequests) || errors.Is(err, context.Canceled) && !errors.As(err, new(*url.Error))
}
