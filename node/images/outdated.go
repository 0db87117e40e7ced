package images

import (
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Outdated says whether a local image with the use's tag is one that the workload has left behind: it has run another
// since this one got the tag here, and this one is not known to be built later. A tag that a person moves after that
// run counts, also if it goes back.
func (m *Manager) Outdated(use Use, image runtime.Image) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.outdated(use, image)
}

// outdated is called with mu.
func (m *Manager) outdated(use Use, image runtime.Image) bool {
	r := m.book.Runs[use.key()]
	if !use.Follows() || m.book.supersedes(use, image.ID) || r.is(image) || strings.HasPrefix(r.Image, mountedPrefix) {
		return false
	}
	ran := slices.IndexFunc(m.list, r.is)
	return ran < 0 || image.Created.Unix() <= m.list[ran].Created.Unix()
}

// Follows says whether the image follows the workload from peer to peer: its name is a tag, which may stand for another
// one on each.
func (u Use) Follows() bool { return !strings.Contains(u.Ref, "@") }

// inherit notes that an image has got its name from another peer. Unlike a pull or a load, that makes it newer than no run.
func (b *book) inherit(name, id string) {
	for _, r := range b.Runs {
		if name != "" && r.Tagged == "" && is(r.Ref, name) {
			r.Tagged = id
		}
	}
}

// noteTime is well above the time from a container's start until its run is noted.
const noteTime = 10 * time.Second

// taggedAt is the ID of the image that ref stood for at the start of a run; empty: none, or another than now. Called with mu.
func (m *Manager) taggedAt(ref string, start time.Time) string {
	image, _ := m.tagged(ref)
	if at := m.loads[image.ID]; at.After(start) && time.Since(start) < noteTime {
		return ""
	}
	return image.ID
}
