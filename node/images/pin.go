package images

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Pinned is a local image with a digest that finds it on every peer, wherever its tag points there.
type Pinned struct {
	runtime.Image
	// Digest is its registry's, of the index if that is known. For an image that no registry has, it is the ID.
	Digest string
	// Architectures are those for which Digest stands, sorted; none if that is not known.
	Architectures []string
	// Private says that pods need a login for it.
	Private bool
	// Index is the digest of the index that it was pulled from, if that is known. Loaded says that it was not pulled.
	Index  string
	Loaded bool
}

// indexer is what an [Engine] may know beside.
type indexer interface {
	Index(ctx context.Context, id string) (runtime.ImageIndex, error)
}

// Pin looks up a local image by a fully qualified reference, and remembers its digest: the engine forgets that when the
// tag moves on. [runtime.ErrNotFound] if the image is not here.
func (m *Manager) Pin(ctx context.Context, ref string) (Pinned, error) {
	image, err := m.image(ctx, ref)
	if err != nil {
		return Pinned{}, err
	}
	var index runtime.ImageIndex
	if engine, ok := m.cfg.Engine.(indexer); ok && m.Pulled(image.ID) {
		if index, err = engine.Index(ctx, image.ID); err != nil && !errors.Is(err, runtime.ErrNotFound) {
			return Pinned{}, err
		}
	}
	m.mu.Lock()
	out, changed := m.book.pin(ref, image, index)
	m.book.use(image.ID, time.Now())
	listed := slices.ContainsFunc(m.list, func(have runtime.Image) bool {
		return have.ID == image.ID && slices.Equal(have.Names, image.Names)
	})
	m.mu.Unlock()
	if changed {
		m.save()
	}
	if changed || !listed { // it was built or tagged behind the manager's back
		m.Reread(ctx)
	}
	return out, nil
}

// pin chooses the digest of the image that ref stands for, and tells whether the book had to learn something.
func (b *book) pin(ref string, image runtime.Image, index runtime.ImageIndex) (out Pinned, changed bool) {
	out = Pinned{Image: image, Digest: image.ID, Architectures: []string{image.Architecture}}
	out.Index, out.Loaded = index.Digest, b.loaded(image.ID)
	name, e := repository(ref), b.Images[image.ID]
	registered := slices.IndexFunc(image.Digests, func(d string) bool { return repository(d) == name })
	switch _, given, exact := strings.Cut(ref, "@"); {
	case exact && given != image.ID:
		out.Digest, out.Architectures = given, nil
	case exact, b.loaded(image.ID), registered < 0, strings.HasPrefix(name, "localhost/"):
	case index.Digest != "":
		out.Digest = index.Digest
	default:
		_, out.Digest, _ = strings.Cut(image.Digests[registered], "@")
	}
	if out.Digest == index.Digest {
		out.Architectures = index.Architectures
	}
	// Rights are by repository, as pods have spelled it. What everybody may use as nginx is no secret by its full name.
	if e != nil && !b.private(image.ID) && !b.allowed(name+"@"+out.Digest, image.ID, nil) {
		b.allow(e, ref, nil)
		changed = true
	}
	if out.Private = e != nil && b.private(image.ID); out.Private && e.Access[name] == nil {
		return out, changed // a digest under this name would give it to who has no login; see misnamed
	}
	if known := name + "@" + out.Digest; !slices.Contains(b.Known[image.ID], known) {
		b.know(image.ID, []string{known})
		changed = true
	}
	return out, changed
}

// byID finds an image whose ID is the digest of ref, as [Manager.Pin] gives it out. It finds no private one.
func (m *Manager) byID(ctx context.Context, ref string) (runtime.Image, error) {
	_, digest, _ := strings.Cut(ref, "@")
	image, err := m.cfg.Engine.Image(ctx, digest)
	if err != nil {
		return runtime.Image{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if image.ID != digest || m.book.private(image.ID) {
		return runtime.Image{}, runtime.ErrNotFound
	}
	m.book.know(image.ID, []string{repository(ref) + "@" + digest})
	return image, nil
}
