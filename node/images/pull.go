package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Pulled is what a pull brought.
type Pulled struct {
	runtime.Image
	Took time.Duration // the pull alone, without the wait for others
}

// flight is a pull under way. Its fields but done are under the manager's mu, or read
// after done is closed.
type flight struct {
	done    chan struct{}
	waiters int
	cancel  context.CancelFunc
	pulled  Pulled
	err     error
}

// Pull fetches the image that its registry has now, from there or from a peer that has it. It tries the logins in order, then what the
// machine itself has. Who asks for the same with the same logins while that is under
// way shares it; it is given up when nobody waits any more, and who was the last waits
// until nothing of it is left. The error is the registry's.
func (m *Manager) Pull(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (Pulled, error) {
	return m.join(ctx, ref, logins, newest)
}

// Update is Pull for who has run an image from the registry: if that fails, none is taken that was loaded on another peer.
func (m *Manager) Update(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (Pulled, error) {
	return m.join(ctx, ref, logins, registered)
}

// Get fetches an image that is not here: from a peer that has one of that name, or else from its registry. Apart from
// that it is as Pull.
func (m *Manager) Get(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (Pulled, error) {
	return m.join(ctx, ref, logins, either)
}

// Take fetches an image that no registry has from another peer. [runtime.ErrNotFound] if none has it.
func (m *Manager) Take(ctx context.Context, ref string) (Pulled, error) {
	return m.join(ctx, ref, nil, shared)
}

// join waits for a fetch, a new one if none is under way.
func (m *Manager) join(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig, how want) (Pulled, error) {
	key := fmt.Sprint(how, impatient(ctx), ref)
	for i := range logins {
		key += "\x00" + logins[i].AuthConfigHash + logins[i].Username + "\x00" + logins[i].Password
	}
	m.mu.Lock()
	f := m.flights[key]
	if f == nil {
		f = &flight{done: make(chan struct{})}
		var run context.Context
		run, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
		m.flights[key] = f
		go func() {
			pulled, err := m.pull(run, ref, logins, how)
			f.cancel()
			m.mu.Lock()
			if m.flights[key] == f {
				delete(m.flights, key)
			}
			f.pulled, f.err = pulled, err
			m.mu.Unlock()
			close(f.done)
		}()
	}
	f.waiters++
	m.mu.Unlock()
	select {
	case <-f.done:
	case <-ctx.Done():
		m.mu.Lock()
		f.waiters--
		last := f.waiters == 0
		if last && m.flights[key] == f {
			delete(m.flights, key) // who comes now begins anew
		}
		m.mu.Unlock()
		if last {
			f.cancel()
			<-f.done
		}
		return Pulled{}, ctx.Err()
	}
	return f.pulled, f.err
}

func (m *Manager) pull(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig, how want) (Pulled, error) {
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-ctx.Done():
		return Pulled{}, ctx.Err()
	}
	ctx, stop := stall.Watch(ctx, stallTime)
	defer stop()
	before, err := m.cfg.Engine.Image(ctx, ref)
	if err != nil && !errors.Is(err, runtime.ErrNotFound) {
		return Pulled{}, stall.Explain(ctx, err)
	}
	m.mu.Lock()
	byHand := err == nil && m.book.Images[before.ID] == nil && m.book.Pulling[ref] == 0
	unrecorded := slices.DeleteFunc(slices.Clone(m.list), func(image runtime.Image) bool { return m.book.Images[image.ID] != nil })
	m.mu.Unlock()
	begun := false
	begin := func() {
		if begun {
			return
		}
		begun = true
		m.mu.Lock()
		m.book.begin(ref)
		m.mu.Unlock()
		m.save()
	}
	began := time.Now()
	image, err := m.fetch(ctx, ref, logins, how, begin)
	took := time.Since(began)
	m.mu.Lock()
	if begun {
		m.book.end(ref)
	}
	delete(m.seen, ref)
	if err == nil && !image.loaded && !(byHand && image.ID == before.ID) {
		m.book.pulled(ref, image.Image, image.login, time.Now())
		e := m.book.Images[image.ID]
		e.Named = append(e.Named, earlierNames(unrecorded, ref, image.Image)...)
	}
	m.mu.Unlock()
	if begun || err == nil {
		m.save()
	}
	if err != nil {
		return Pulled{}, err
	}
	m.refresh(ctx)
	return Pulled{image.Image, took}, nil
}

// earlierNames are those that a pulled image had as one of these already, but for ref.
func earlierNames(before []runtime.Image, ref string, pulled runtime.Image) []string {
	i := slices.IndexFunc(before, func(was runtime.Image) bool { return was.ID == pulled.ID })
	if i < 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(before[i].Names), func(name string) bool { return is(ref, name) || !slices.Contains(pulled.Names, name) })
}

// try pulls with each login and without one, and says which it was. Failures that
// all say the same are said once.
func (m *Manager) try(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (runtime.Image, *credentialprovider.TrackedAuthConfig, error) {
	var causes []string
	var last, answer error
	for i := range len(logins) + 1 {
		var login *credentialprovider.TrackedAuthConfig
		var auth *runtime.RegistryAuth
		if i < len(logins) {
			login = &logins[i]
			auth = &runtime.RegistryAuth{Username: login.Username, Password: login.Password}
		}
		image, err := m.pullImage(ctx, ref, auth)
		if err == nil {
			return image, login, nil
		}
		if last = err; errors.Is(err, runtime.ErrNoTag) || errors.Is(err, runtime.ErrNoPlatform) {
			answer = err
		}
		if i == 0 && errors.Is(err, runtime.ErrUnreachable) { // no other login would fare better
			return runtime.Image{}, nil, err
		}
		if ctx.Err() != nil || errors.Is(err, runtime.ErrUnavailable) {
			return runtime.Image{}, nil, err
		}
		if text := strings.TrimSpace(err.Error()); !slices.Contains(causes, text) {
			causes = append(causes, text)
		}
	}
	if len(causes) == 1 {
		return runtime.Image{}, nil, last
	}
	return runtime.Image{}, nil, refusals{strings.Join(causes, "; "), answer}
}

// refusals are those of several logins. answer is what the registry has said of the image to one of them, or nil.
type refusals struct {
	text   string
	answer error
}

func (r refusals) Error() string { return r.text }
func (r refusals) Unwrap() error { return r.answer }

// Allowed says whether a pod with these logins may use the local image without its
// registry being asked: it was loaded by hand, pulled without a login, or with one of
// these. As kubelet's policy NeverVerifyPreloadedImages.
func (m *Manager) Allowed(ref, id string, logins []credentialprovider.TrackedAuthConfig) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.book.allowed(ref, id, logins)
}

// recover takes what pulls had brought when the last daemon ended in their midst for
// pulled, by nobody knows whom.
func (m *Manager) recover(ctx context.Context) error {
	if len(m.left) == 0 {
		return nil
	}
	for ref, count := range m.left {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		image, err := m.cfg.Engine.Image(call, ref)
		cancel()
		if err != nil && !errors.Is(err, runtime.ErrNotFound) {
			return err
		}
		m.mu.Lock()
		if err == nil && m.book.Images[image.ID] == nil {
			m.book.Images[image.ID] = &entry{Refs: []string{ref}, Access: map[string]*access{}, Pulled: time.Now(), Used: time.Now()}
		}
		for range count { // this daemon's own pulls of it go on
			m.book.end(ref)
		}
		m.mu.Unlock()
		delete(m.left, ref)
	}
	m.save()
	return nil
}
