package images

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/runtime"
)

// keepFor is for how long an image waits for its update: a monthly window, and some days more.
const keepFor = 35 * 24 * time.Hour

// kept are the images that were fetched for one revision of something that is to be updated.
type kept struct {
	Revision string    `json:"revision"`
	IDs      []string  `json:"ids"`
	Until    time.Time `json:"until"`
}

// Prefetch makes an image local for pods to come that have these logins. Unlike a pull, it never moves a tag that is here.
// The logins are used only if the image is not to be had without, so that a public one stays everybody's.
func (m *Manager) Prefetch(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) error {
	image, err := m.image(ctx, ref)
	if errors.Is(err, runtime.ErrNotFound) {
		err = m.getLingering(ctx, ref, nil)
		if err != nil && len(logins) > 0 && ctx.Err() == nil && !errors.Is(err, runtime.ErrUnavailable) {
			err = m.getLingering(ctx, ref, logins)
		}
		return err
	}
	if err != nil || m.Allowed(ref, image.ID, logins) {
		return err
	}
	// It is reserved for another login. Without an answer, or if the tag has moved, the pod asks for itself.
	_, err = m.Current(ctx, ref, logins, false)
	if errors.Is(err, runtime.ErrUnreachable) || errors.Is(err, runtime.ErrNotFound) {
		return nil
	}
	return err
}

// Resolve asks an image's registry which one it has now, and returns its name by digest. It changes nothing.
func (m *Manager) Resolve(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (string, error) {
	if m.cfg.Sources == nil {
		return "", runtime.ErrNotFound
	}
	name, _, err := m.resolve(ctx, ref, logins)
	return name, err
}

// Keep spares an image from collection for 35 days, or until the owner keeps one for another revision. Like a copy, it
// is removed before a pod is evicted.
func (m *Manager) Keep(id, owner, revision string) {
	m.mu.Lock()
	changed := m.book.keepImage(id, owner, revision, time.Now())
	m.mu.Unlock()
	if changed {
		m.save()
	}
}

// Kept tells whether an image was fetched for an update, and is still kept.
func (m *Manager) Kept(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.book.keptImages(time.Now()), id)
}

// TakeKept fetches the image of that name that another peer keeps for an update, if pods with these logins may use it.
// [runtime.ErrNotFound] if there is none.
func (m *Manager) TakeKept(ctx context.Context, ref string, logins []credentialprovider.TrackedAuthConfig) (Pulled, error) {
	return m.join(ctx, ref, logins, prefetched)
}

func (b *book) keepImage(id, owner, revision string, now time.Time) (changed bool) {
	k, until := b.Kept[owner], now.Add(keepFor)
	if k.Revision != revision {
		k = kept{Revision: revision}
	}
	if !slices.Contains(k.IDs, id) {
		k.IDs = append(k.IDs, id)
	} else if until.Sub(k.Until).Abs() < 24*time.Hour { // asking again writes once a day at most
		return false
	}
	if b.Kept == nil {
		b.Kept = map[string]kept{}
	}
	b.Kept[owner] = kept{revision, k.IDs, until}
	maps.DeleteFunc(b.Kept, func(_ string, k kept) bool { return k.Until.Before(now) })
	return true
}

func (b *book) keptImages(now time.Time) (ids []string) {
	for _, k := range b.Kept {
		if now.Before(k.Until) {
			ids = append(ids, k.IDs...)
		}
	}
	return ids
}
