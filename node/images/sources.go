package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Sources are where images come from beside the engine's own pulls.
type Sources interface {
	// Resolve asks an image's registry which one it has now, and returns its name by digest.
	Resolve(ctx context.Context, ref string, auth *runtime.RegistryAuth) (string, error)
	// Take has load read an archive of an image that another peer has. [runtime.ErrNotFound] if none has it.
	Take(ctx context.Context, w Wanted, load func(archive io.Reader) error) (Offer, error)
	// Find asks the other peers for [Wanted.Ran]. An image for this machine comes before one of another architecture.
	// [runtime.ErrNotFound] if none offers it, which may be an [UnaskedError].
	Find(ctx context.Context, w Wanted) (Found, error)
	// HasPlatform asks a registry whether name, a full one by digest, is an index with an image for this machine.
	HasPlatform(ctx context.Context, name string, auth *runtime.RegistryAuth) (bool, error)
	// Turn is true for the first peer that is about to pull what key says. For each other one it is false, once that
	// pull has ended. The caller calls done when its own has.
	Turn(ctx context.Context, key string) (first bool, done func())
}

// Wanted is an image that a peer lacks.
type Wanted struct {
	Ref string `json:"ref"` // as pods name it
	// Digest is its name by digest, as its registry told it, which lets the pod have it. Empty: any image that Ref
	// stands for does, if one of Logins may use it.
	Digest string  `json:"digest,omitempty"`
	Logins []Login `json:"logins,omitempty"`
	// Loaded says that only an image will do that was loaded by hand.
	Loaded bool `json:"loaded,omitempty"`
	// Kept says that only an image will do that is kept for an update: see [Manager.Keep].
	Kept bool `json:"kept,omitempty"`
	// Ran says that only the image will do that a workload ran, by its [Run.Image], if one of Logins may use it.
	Ran string `json:"ran,omitempty"`
}

// Offer is an image that a peer has for another.
type Offer struct {
	ID      string   `json:"id"`
	Name    string   `json:"name,omitempty"`    // that Wanted.Ref stands for; empty if that is a digest
	Digests []string `json:"digests,omitempty"` // at registries
	Loaded  bool     `json:"loaded,omitempty"`  // by hand: it is everybody's and stays
	Login   int      `json:"login"`             // which of Wanted.Logins may use it; -1: everybody may
	Ran     string   `json:"ran,omitempty"`     // Wanted.Ran, which it stands for
	Kept    bool     `json:"kept,omitempty"`    // for an update
}

// Offer is what this peer has of what another one wants. [runtime.ErrNotFound] if it has nothing, or nothing for it.
func (m *Manager) Offer(ctx context.Context, w Wanted) (Offer, error) {
	ref := w.Ref
	if w.Digest != "" {
		ref = w.Digest
	}
	var image runtime.Image
	var err error
	if w.Ran != "" {
		image, err = m.ran(ctx, w.Ref, w.Ran)
	} else {
		image, err = m.Lookup(ctx, ref)
	}
	if err != nil {
		return Offer{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	out := Offer{ID: image.ID, Digests: image.Digests, Login: -1, Loaded: m.book.loaded(image.ID) && m.book.Pulling[ref] == 0, Ran: w.Ran}
	if known := m.book.Known[image.ID]; len(known) > 0 {
		out.Digests = known
	}
	for _, name := range image.Names {
		if is(w.Ref, name) {
			out.Name = name
		}
	}
	out.Kept = slices.Contains(m.book.keptImages(time.Now()), image.ID)
	if w.Loaded && !out.Loaded || w.Kept && !out.Kept {
		return Offer{}, runtime.ErrNotFound
	}
	if w.Digest != "" || m.book.allowed(ref, image.ID, nil) {
		return out, nil
	}
	for i, login := range w.Logins {
		if m.book.lets(ref, image.ID, login) {
			out.Login = i
			return out, nil
		}
	}
	return Offer{}, runtime.ErrNotFound
}

// want is how a missing image may be got.
type want int

const (
	newest     want = iota // the one that its registry has now
	either                 // or one of that name that another peer has
	shared                 // only another peer's will do
	registered             // as newest, and never one that was loaded on another peer in its place
	direct                 // only its registry's will do
	prefetched             // only one that another peer keeps for an update will do
)

// got is an image that was fetched.
type got struct {
	runtime.Image
	login  *credentialprovider.TrackedAuthConfig // that it was had with; nil: none of a pod's
	loaded bool                                  // by hand, on another peer
}

// resolveTimeout bounds the question which image a registry has: if it does not answer, the pull says why.
const resolveTimeout = 10 * time.Second

// fetch gets an image from where it is to be had best. begin is called before the engine is given anything.
func (m *Manager) fetch(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig, how want, begin func()) (got, error) {
	pull := func() (got, error) {
		begin()
		image, login, err := m.try(ctx, ref, logins)
		return got{Image: image, login: login}, err
	}
	onlyPeers := how == shared || how == prefetched
	if m.cfg.Sources == nil || how == direct {
		if onlyPeers {
			return got{}, runtime.ErrNotFound
		}
		return pull()
	}
	w := Wanted{Ref: ref, Kept: how == prefetched}
	for i := range logins {
		w.Logins = append(w.Logins, loginOf(&logins[i]))
	}
	var by *credentialprovider.TrackedAuthConfig
	if how == newest || how == registered {
		var err error
		if w.Digest, by, err = m.resolve(ctx, ref, logins); err != nil {
			m.cfg.Logger.Debug("ask a registry which image it has", "ref", ref, "err", err)
			unreached := errors.Is(err, runtime.ErrUnreachable)
			out, err := pull()
			if err == nil && unreached {
				m.setProxied(ref, true)
			}
			if err == nil || ctx.Err() != nil || how == registered {
				return out, err
			}
			w.Loaded = true // where there is no registry, an image that was loaded does
			if brought, none := m.take(ctx, w, logins, begin); none == nil {
				return brought, nil
			}
			return out, err
		}
		if have, err := m.image(ctx, ref); err == nil && m.knownAs(have, w.Digest) {
			return got{Image: have, login: by}, nil
		}
	}
	taken := func() (got, error) {
		out, err := m.take(ctx, w, logins, begin)
		if by != nil {
			out.login = by
		}
		return out, err
	}
	if out, err := taken(); err == nil || onlyPeers || ctx.Err() != nil {
		return out, err
	}
	key := w.Digest
	if key == "" {
		key = ref
	}
	first, done := m.cfg.Sources.Turn(ctx, key)
	defer done()
	if !first {
		if out, err := taken(); err == nil || ctx.Err() != nil {
			return out, err
		}
	}
	return pull()
}

// resolve asks with each login and without one, and says which it was.
func (m *Manager) resolve(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (string, *credentialprovider.TrackedAuthConfig, error) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	var digest string
	login, err := eachLogin(logins, func(auth *runtime.RegistryAuth) (err error) {
		digest, err = m.cfg.Sources.Resolve(ctx, ref, auth)
		return err
	})
	if err == nil {
		m.setProxied(ref, false)
	}
	return digest, login, err
}

// take gets an image from another peer.
func (m *Manager) take(ctx context.Context, w Wanted, logins []credentialprovider.TrackedAuthConfig, begin func()) (got, error) {
	offer, err := m.cfg.Sources.Take(ctx, w, func(archive io.Reader) error {
		begin()
		_, err := m.cfg.Engine.LoadImage(ctx, stall.Reader(ctx, archive))
		return err
	})
	if err != nil {
		if !errors.Is(err, runtime.ErrNotFound) && ctx.Err() == nil {
			m.cfg.Logger.Warn("take an image from another peer", "ref", w.Ref, "err", err)
		}
		return got{}, stall.Explain(ctx, err)
	}
	m.mu.Lock()
	m.book.know(offer.ID, offer.Digests)
	if w.Digest == "" && !w.Loaded && !w.Kept { // any image of that name was asked for
		m.book.inherit(offer.Name, offer.ID)
	}
	m.mu.Unlock()
	image, err := m.image(ctx, offer.ID)
	if err != nil {
		return got{}, err
	}
	out := got{Image: image, loaded: offer.Loaded}
	if offer.Login >= 0 && offer.Login < len(logins) {
		out.login = &logins[offer.Login]
	}
	return out, nil
}

// image is a local one, with the digests that only the book knows: the engine makes up one of its own for what came
// from another peer.
func (m *Manager) image(ctx context.Context, ref string) (runtime.Image, error) {
	image, err := m.cfg.Engine.Image(ctx, ref)
	m.mu.Lock()
	if err == nil && m.book.misnamed(ref, image) {
		image, err = runtime.Image{}, fmt.Errorf("look up image %s: %w", ref, runtime.ErrNotFound)
	}
	m.mu.Unlock()
	if errors.Is(err, runtime.ErrNotFound) {
		m.mu.Lock()
		id := m.book.withDigest(ref)
		m.mu.Unlock()
		if id != "" {
			image, err = m.cfg.Engine.Image(ctx, id)
		} else if strings.Contains(ref, "@sha256:") {
			image, err = m.byID(ctx, ref)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.book.complete(image), err
}

// Named is what the engine knows a local image by: ref, or its id if that is not its name.
func (m *Manager) Named(ref string, image runtime.Image) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.book.withDigest(ref) == image.ID || !names([]string{ref}, &image) {
		return image.ID
	}
	return ref
}

// knownAs compares digests alone: an image's are told with the names that it has here.
func (m *Manager) knownAs(image runtime.Image, name string) bool {
	_, digest, _ := strings.Cut(name, "@")
	for _, have := range image.Digests {
		if _, d, _ := strings.Cut(have, "@"); d == digest {
			return true
		}
	}
	return false
}

// Tagged is the full name that an image gets whose digest is known: that of its repository with the tag of Ref. Empty if
// Ref has no tag to give.
func Tagged(w Wanted) string {
	if strings.Contains(w.Ref, "@") {
		return ""
	}
	tag := "latest"
	if i := strings.LastIndexByte(w.Ref, ':'); i > strings.LastIndexByte(w.Ref, '/') {
		tag = w.Ref[i+1:]
	}
	return repository(w.Digest) + ":" + tag
}
