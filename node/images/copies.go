package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Why an image is not copied, in words for the user.
var (
	ErrNoRoom = errors.New("there is no room on the disk")
	ErrNoPeer = errors.New("no peer has offered the image that the workload last ran")
	// ErrArchitecture is final for that image.
	ErrArchitecture = errors.New("it is for another architecture")
	// ErrRegistry wraps the failure of a pull for this peer's architecture.
	ErrRegistry = errors.New("another architecture needs the registry")
)

// UnaskedError is a [runtime.ErrNotFound] that names the peers which have not said whether they have an image.
type UnaskedError []string

func (e UnaskedError) Error() string {
	return strings.Join(e, " and ") + " gave no answer in time, or an unusable one, and may have it"
}

func (UnaskedError) Unwrap() error { return runtime.ErrNotFound }

// Found is an image that other peers have.
type Found struct {
	Offer
	Size int64 // of its layers, in bytes
	// Foreign is its architecture, if that is not this machine's.
	Foreign string
	// Read has load read an archive of it under a name, which may be empty, at so many bytes a second; 0: at any rate.
	Read func(ctx context.Context, name string, rate int64, load func(archive io.Reader) error) error
}

// order is a request for the image that a workload last ran.
type order struct {
	Use
	ran      string // [Run.Image]
	logins   []credentialprovider.TrackedAuthConfig
	ahead    bool // no pod waits: it is slow, and only where there is room
	registry bool // may be asked for this machine's architecture
}

// Copy makes the image local that a workload last ran, for pods with these logins: slowly, and only if there is room.
// registry: where the other peers have it for another architecture only, it is pulled.
func (m *Manager) Copy(ctx context.Context, use Use, logins []credentialprovider.TrackedAuthConfig, registry bool) error {
	_, err := m.obtain(ctx, order{Use: use, logins: logins, ahead: true, registry: registry})
	return err
}

// TakeLast returns the image that a workload last ran, from another peer if it is not here, to a pod with these logins.
func (m *Manager) TakeLast(ctx context.Context, use Use, logins []credentialprovider.TrackedAuthConfig) (runtime.Image, error) {
	image, err := m.obtain(ctx, order{Use: use, logins: logins})
	if r, _ := m.record(use); errors.Is(err, ErrNoPeer) && r.Prior != "" {
		if prior, none := m.image(ctx, r.Prior); none == nil && m.Allowed(use.Ref, prior.ID, logins) {
			return prior, nil
		}
	}
	return image, err
}

// Last is TakeLast without other peers; [runtime.ErrNotFound] if the image is not here, or not for these logins.
func (m *Manager) Last(ctx context.Context, use Use, logins []credentialprovider.TrackedAuthConfig) (runtime.Image, error) {
	r, ok := m.record(use)
	if !ok {
		return runtime.Image{}, runtime.ErrNotFound
	}
	image, err := m.ran(ctx, use.Ref, r.Image)
	if err == nil && !m.Allowed(use.Ref, image.ID, logins) {
		return runtime.Image{}, runtime.ErrNotFound
	}
	return image, err
}

func (m *Manager) obtain(ctx context.Context, o order) (runtime.Image, error) {
	r, ok := m.record(o.Use)
	if !ok {
		return runtime.Image{}, ErrNoPeer
	}
	o.ran = r.Image
	ctx, stop := stall.Watch(ctx, stallTime)
	defer stop()
	image, err := m.Last(ctx, o.Use, o.logins)
	if errors.Is(err, runtime.ErrNotFound) {
		image, err = m.bring(ctx, o)
	}
	if err != nil {
		return runtime.Image{}, stall.Explain(ctx, err)
	}
	m.mu.Lock()
	if r := m.book.Runs[o.key()]; r != nil && r.Image == o.ran {
		r.ID, r.Prior = image.ID, ""
	}
	for i := range o.logins { // one that is let in by its content is known by its name from now on
		if m.book.lets(o.Ref, image.ID, loginOf(&o.logins[i])) {
			m.book.allow(m.book.Images[image.ID], o.Ref, &o.logins[i])
		}
	}
	m.mu.Unlock()
	m.save()
	m.Reread(ctx)
	return image, nil
}

// bring gets an image that is not here, or the right to use one that is.
func (m *Manager) bring(ctx context.Context, o order) (runtime.Image, error) {
	if m.cfg.Sources == nil {
		return runtime.Image{}, ErrNoPeer
	}
	w := Wanted{Ref: o.Ref, Ran: o.ran}
	for i := range o.logins {
		w.Logins = append(w.Logins, loginOf(&o.logins[i]))
	}
	found, err := m.cfg.Sources.Find(ctx, w)
	if unasked, is := errors.AsType[UnaskedError](err); is {
		return runtime.Image{}, fmt.Errorf("%w; %w", ErrNoPeer, unasked)
	} else if err != nil {
		return runtime.Image{}, fmt.Errorf("%w; those that answer lack it, or keep it for pods with its registry's login", ErrNoPeer)
	}
	m.mu.Lock()
	if r := m.book.Runs[o.key()]; r != nil && r.Image == o.ran && r.Prior != found.ID {
		r.Prior = "" // it is known to be older
	}
	m.mu.Unlock()
	if found.Foreign == "" {
		return m.receive(ctx, o, found)
	}
	if image, err := m.first(ctx, found.Digests); err == nil && m.Allowed(o.Ref, image.ID, o.logins) {
		return image, nil // of the same index
	}
	if !o.registry || len(found.Digests) == 0 {
		return runtime.Image{}, wrongArchitecture(found)
	}
	if err := m.room(found.Size); err != nil {
		return runtime.Image{}, err
	}
	first, done := m.cfg.Sources.Turn(ctx, goruntime.GOARCH+" "+o.ran)
	defer done()
	if !first {
		if again, err := m.cfg.Sources.Find(ctx, w); err == nil && again.Foreign == "" {
			return m.receive(ctx, o, again)
		}
	}
	return m.pullPlatform(ctx, o, found)
}

func wrongArchitecture(found Found) error {
	return fmt.Errorf("%w (%s): load one for %s with `rookery image load --peer`", ErrArchitecture, found.Foreign, goruntime.GOARCH)
}

// receive loads what other peers have. The pull records have it before the engine does: after a power loss an image
// without one would be everybody's.
func (m *Manager) receive(ctx context.Context, o order, found Found) (runtime.Image, error) {
	_, err := m.image(ctx, found.ID)
	missing := errors.Is(err, runtime.ErrNotFound)
	if err != nil && !missing {
		return runtime.Image{}, err
	}
	rate := int64(0)
	if missing && o.ahead {
		if err := m.room(found.Size); err != nil {
			return runtime.Image{}, err
		}
		rate = m.cfg.Policy.CopyRate
	}
	defer m.expect(o, found, missing)()
	if missing {
		name := found.Name
		if _, err := m.image(ctx, o.Ref); !errors.Is(err, runtime.ErrNotFound) {
			name = "" // a copy takes no name from another image
		}
		m.save()
		err := found.Read(ctx, name, rate, func(archive io.Reader) error {
			_, err := m.cfg.Engine.LoadImage(ctx, stall.Reader(ctx, archive))
			return err
		})
		if err != nil {
			return runtime.Image{}, fmt.Errorf("the copy from another peer failed: %w", err)
		}
		m.mu.Lock()
		m.book.inherit(name, found.ID)
		m.mu.Unlock()
	}
	return m.image(ctx, found.ID)
}

// expect notes who may use an image that comes from a peer, and keeps that until done is called, whether it is here or not.
func (m *Manager) expect(o order, found Found, missing bool) (done func()) {
	var login *credentialprovider.TrackedAuthConfig
	if found.Login >= 0 && found.Login < len(o.logins) {
		login = &o.logins[found.Login]
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if missing || !m.book.loaded(found.ID) {
		m.book.pulled(o.Ref, runtime.Image{ID: found.ID}, login, time.Now())
		m.book.Images[found.ID].Loaded = found.Loaded
	}
	m.book.know(found.ID, found.Digests)
	m.arriving = append(m.arriving, found.ID)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		i := slices.Index(m.arriving, found.ID)
		m.arriving = slices.Delete(m.arriving, i, i+1)
		m.arrivals++
	}
}

// pullPlatform pulls this machine's image of the index that a foreign one came from.
func (m *Manager) pullPlatform(ctx context.Context, o order, found Found) (runtime.Image, error) {
	var failure error
	for _, name := range found.Digests {
		if strings.HasPrefix(name, "localhost/") {
			continue
		}
		o := o
		if Registry(name) != Registry(o.Ref) { // an image may have names at several
			o.logins = nil
		}
		has := false
		_, err := eachLogin(o.logins, func(auth *runtime.RegistryAuth) (err error) {
			call, cancel := context.WithTimeout(ctx, resolveTimeout)
			defer cancel()
			has, err = m.cfg.Sources.HasPlatform(call, name, auth)
			return err
		})
		if has {
			return m.pullAs(ctx, o, name)
		}
		if err != nil && (failure == nil || errors.Is(err, runtime.ErrUnreachable)) {
			failure = err
		}
	}
	if failure != nil {
		return runtime.Image{}, fmt.Errorf("%w: %w", ErrRegistry, failure)
	}
	return runtime.Image{}, wrongArchitecture(found)
}

// pullAs pulls an image by its digest, for the pods that name it as the order does.
func (m *Manager) pullAs(ctx context.Context, o order, name string) (runtime.Image, error) {
	pulled, err := m.join(ctx, name, o.logins, direct)
	if err != nil {
		return runtime.Image{}, fmt.Errorf("%w: %w", ErrRegistry, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.book.Images[pulled.ID]; e != nil {
		if m.book.allowed(name, pulled.ID, nil) {
			m.book.allow(e, o.Ref, nil)
		}
		for i := range o.logins {
			if m.book.lets(name, pulled.ID, loginOf(&o.logins[i])) {
				m.book.allow(e, o.Ref, &o.logins[i])
			}
		}
	}
	return pulled.Image, nil
}

// first is the first of these images that is here. Empty names are none.
func (m *Manager) first(ctx context.Context, refs []string) (runtime.Image, error) {
	for _, ref := range refs {
		if ref == "" {
			continue
		}
		if image, err := m.image(ctx, ref); !errors.Is(err, runtime.ErrNotFound) {
			return image, err
		}
	}
	return runtime.Image{}, runtime.ErrNotFound
}
