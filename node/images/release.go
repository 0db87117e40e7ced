package images

import (
	"slices"
	"time"
)

// Know notes names by digest, by id, of images that were loaded from an archive which does not have them.
func (m *Manager) Know(digests map[string][]string) {
	m.mu.Lock()
	for id, names := range digests {
		m.book.know(id, names)
	}
	clear(m.seen)
	m.mu.Unlock()
	m.save()
}

// Stays tells whether an image, by its id, is never removed: it was loaded by hand, and not released.
func (m *Manager) Stays(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.book.Images[id] == nil
}

// Release lets images that were loaded by hand be removed when the disk fills up, unless a container has or gets them.
func (m *Manager) Release(ids []string) {
	m.mu.Lock()
	for _, image := range m.list {
		if slices.Contains(ids, image.ID) && m.book.Images[image.ID] == nil && image.Containers == 0 {
			m.book.Images[image.ID] = &entry{Refs: image.Names, Loaded: true, Pulled: time.Now(), Used: time.Now()}
		}
	}
	m.mu.Unlock()
	m.save()
}
