package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// stallTime is how long a fetch may make no progress. The engine reports none while it unpacks a layer, which takes
	// many minutes on an SD card. It is longer than the wait for another peer's pull.
	stallTime = 30 * time.Minute
	// startTime is how long an [Impatient] pull may take to its first layer: some ten round trips over a satellite.
	startTime = 10 * time.Second
	// lingerTime is longer than the longest pause between two runs of a Source.
	lingerTime = 15 * time.Minute
)

type impatientKey struct{}

// Impatient is for who has an image to fall back on: a pull fails with [runtime.ErrUnreachable] unless its first layer
// begins to arrive within 10 s. The engine would retry a registry that answers 429 for minutes.
func Impatient(ctx context.Context) context.Context {
	return context.WithValue(ctx, impatientKey{}, true)
}

func impatient(ctx context.Context) bool { return ctx.Value(impatientKey{}) != nil }

// pullImage is the engine's pull. One that stalls is [runtime.ErrUnreachable].
func (m *Manager) pullImage(ctx context.Context, ref string, auth *runtime.RegistryAuth) (runtime.Image, error) {
	if impatient(ctx) {
		var stop func()
		ctx, stop = stall.WatchStart(ctx, startTime)
		defer stop()
	}
	image, err := m.cfg.Engine.PullImage(ctx, ref, auth)
	if err = stall.Explain(ctx, err); errors.Is(err, stall.ErrStalled) {
		err = fmt.Errorf("%w: the pull made %w; check the uplink and the registry's rate limit",
			silentError{Registry(ref)}, err)
	}
	return image, err
}

// PullAnyway is an [Impatient] pull from a registry that the daemon has failed to reach. The engine may have a proxy.
func (m *Manager) PullAnyway(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (Pulled, error) {
	pulled, err := m.join(Impatient(ctx), ref, logins, direct)
	if err == nil {
		m.setProxied(ref, true)
	}
	return pulled, err
}

// Proxied tells whether the engine has pulled from an image's registry, and the daemon has not reached it then or since.
func (m *Manager) Proxied(ref string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.book.Proxied, Registry(ref))
}

func (m *Manager) setProxied(ref string, proxied bool) {
	if m.Proxied(ref) == proxied {
		return
	}
	registry := Registry(ref)
	m.mu.Lock()
	m.book.Proxied = slices.DeleteFunc(m.book.Proxied, func(r string) bool { return r == registry })
	if proxied {
		m.book.Proxied = append(m.book.Proxied, registry)
	}
	m.mu.Unlock()
	m.save()
	if proxied {
		m.cfg.Logger.Warn("Podman reaches a registry, and the daemon does not", "registry", registry,
			"cure", "give the daemon Podman's HTTPS_PROXY")
	}
}

// getLingering is [Manager.Get], whose fetch goes on for a while after ctx has ended. A run of a Source has a time
// limit and gives way to others; the next one joins that fetch instead of beginning anew.
func (m *Manager) getLingering(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) error {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() {
		defer cancel()
		_, err := m.Get(lasting, ref, logins)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		time.AfterFunc(lingerTime, cancel)
		return ctx.Err()
	}
}
