package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/runtime"
)

// The containers of a pod that was just deleted take a moment to go. Discard looks every releasePoll, for releaseTime.
const (
	releaseTime = 10 * time.Second
	releasePoll = 200 * time.Millisecond
)

// Discard removes an image at a person's request, if it has no other names than these. kept is why it stays. An image
// that is not here is neither removed nor kept. The caller knows that no workload of the cluster needs it.
// release is called while containers have the image, and removes those that are left over.
func (m *Manager) Discard(ctx context.Context, id string, known []string, release func(context.Context)) (
	removed bool, kept string, _ error) {
	image, err := m.cfg.Engine.Image(ctx, id)
	if errors.Is(err, runtime.ErrNotFound) {
		return false, "", nil
	} else if err != nil {
		return false, "", err
	}
	m.mu.Lock()
	awaited := names(m.book.keptImages(time.Now()), &image)
	m.mu.Unlock()
	other := slices.IndexFunc(image.Names, func(name string) bool {
		return !slices.Contains(known, name) && !strings.Contains(name, "@")
	})
	switch {
	case other >= 0:
		return false, fmt.Sprintf("it is also called %s", image.Names[other]), nil
	case m.cfg.Policy.pins(&image):
		return false, "it is among the pinned-images", nil
	case awaited:
		return false, "it was fetched for an update", nil
	}
	for deadline := time.Now().Add(releaseTime); ; {
		err = m.cfg.Engine.RemoveImage(ctx, image.ID)
		if !errors.Is(err, runtime.ErrInUse) {
			break
		}
		if release(ctx); time.Now().After(deadline) || !backoff.Sleep(ctx, releasePoll) {
			return false, "a container uses it", ctx.Err()
		}
	}
	if err != nil {
		return false, "", err
	}
	m.cfg.Logger.Info("removed image on request", "id", image.ID, "names", image.Names)
	m.Reread(ctx)
	return true, "", nil
}
