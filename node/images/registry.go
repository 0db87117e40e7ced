package images

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http/httptrace"
	"strings"
	"time"

	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// silence is after how long without a packet from a registry a pod in a hurry gives up: two round trips over a
	// satellite, and less than the 2 s that containers/image sleeps after a 429.
	silence = 1500 * time.Millisecond
	// shortSilence is the same for a registry that was silent within silentFor, so that a pod's containers do not each wait.
	shortSilence = 200 * time.Millisecond
	silentFor    = time.Minute
)

// silentError is [runtime.ErrUnreachable] for a registry that did not answer in time.
type silentError struct{ registry string }

func (e silentError) Error() string { return fmt.Sprintf("registry %s does not answer", e.registry) }
func (e silentError) Unwrap() error { return runtime.ErrUnreachable }

// Registry is the host of a reference's registry; of a short name, Docker Hub.
func Registry(ref string) string {
	names := runtime.Names(ref)
	if len(names) == 0 {
		return ""
	}
	host, _, _ := strings.Cut(names[len(names)-1], "/")
	return host
}

// Current asks an image's registry which one it has now, and returns that if it is here. It waits for no pull. The
// error is [runtime.ErrUnreachable] if the registry cannot be reached; after any other, [Manager.Pull] knows better.
// hurry: a registry that is silent for 1.5 s counts as unreachable; otherwise it has 10 s.
func (m *Manager) Current(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig, hurry bool) (Pulled, error) {
	began := time.Now()
	digest, login, err := m.ask(ctx, ref, logins, hurry)
	if err != nil {
		return Pulled{}, err
	}
	image, err := m.image(ctx, digest)
	if err != nil {
		return Pulled{}, err
	}
	m.mu.Lock()
	news := !m.book.loaded(image.ID) && !m.book.allowed(ref, image.ID, nil)
	if news {
		m.book.pulled(ref, image, login, time.Now())
	}
	m.book.use(image.ID, time.Now())
	m.mu.Unlock()
	if news {
		m.save()
	}
	return Pulled{image, time.Since(began)}, nil
}

// Probe finds out ahead of a pod whether the registry of its image is silent.
func (m *Manager) Probe(ctx context.Context, ref string) {
	if _, _, err := m.ask(ctx, ref, nil, true); err != nil {
		m.cfg.Logger.Debug("ask a registry ahead", "ref", ref, "err", err)
	}
}

// ask is resolve, which remembers the registries that are silent.
func (m *Manager) ask(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig, hurry bool) (string, *credentialprovider.TrackedAuthConfig, error) {
	if m.cfg.Sources == nil {
		return "", nil, runtime.ErrNotFound
	}
	registry, patience := Registry(ref), resolveTimeout
	m.mu.Lock()
	maps.DeleteFunc(m.silent, func(_ string, at time.Time) bool { return time.Since(at) > silentFor })
	_, known := m.silent[registry]
	m.mu.Unlock()
	if hurry {
		patience = silence
	}
	first := patience
	if hurry && known {
		first = shortSilence
	}
	call, stop := untilSilent(ctx, first, patience, silentError{registry})
	defer stop()
	digest, login, err := m.resolve(call, ref, logins)
	silent := errors.Is(err, runtime.ErrUnreachable) && errors.Is(context.Cause(call), runtime.ErrUnreachable)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !silent {
		delete(m.silent, registry)
		return digest, login, err
	}
	if !known { // a short wait proves nothing, and does not prolong it
		m.silent[registry] = time.Now()
	}
	return "", nil, context.Cause(call)
}

// untilSilent ends a context with cause when its HTTP requests hear nothing: for first at the beginning, later for then.
func untilSilent(ctx context.Context, first, then time.Duration, cause error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(first, func() { cancel(cause) })
	heard := func(err error) {
		if err == nil {
			timer.Reset(then)
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectDone:          func(_, _ string, err error) { heard(err) },
		TLSHandshakeDone:     func(_ tls.ConnectionState, err error) { heard(err) },
		GotFirstResponseByte: func() { heard(nil) },
	}), func() { timer.Stop(); cancel(nil) }
}

// eachLogin calls try with each login and then without one, until it succeeds or the registry cannot be reached, and
// says which it was. The error is [runtime.ErrUnreachable] only if the registry has refused none of them.
func eachLogin(logins []credentialprovider.TrackedAuthConfig, try func(*runtime.RegistryAuth) error) (*credentialprovider.TrackedAuthConfig, error) {
	var refusal error
	for i := range len(logins) + 1 {
		var login *credentialprovider.TrackedAuthConfig
		var auth *runtime.RegistryAuth
		if i < len(logins) {
			login, auth = &logins[i], &runtime.RegistryAuth{Username: logins[i].Username, Password: logins[i].Password}
		}
		err := try(auth)
		if err == nil {
			return login, nil
		}
		if refusal == nil {
			refusal = err
		}
		if errors.Is(err, runtime.ErrUnreachable) {
			break
		}
	}
	return nil, refusal
}
