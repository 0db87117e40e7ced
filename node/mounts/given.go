package mounts

import (
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// given are the paths of the store that pods have been given, also by an earlier daemon.
type given struct {
	mu    sync.Mutex
	byPod map[types.UID][]volumePath
}

type volumePath struct{ volume, path string }

func (g *given) add(pod types.UID, volume, path string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byPod == nil {
		g.byPod = map[types.UID][]volumePath{}
	}
	if one := (volumePath{volume, path}); path != "" && !slices.Contains(g.byPod[pod], one) {
		g.byPod[pod] = append(g.byPod[pod], one)
	}
}

// Outdated tells whether a pod has had a path that no longer leads to its volume as it should. Its containers have to
// end then, and it needs [Manager.Forget] and another Setup. It does not block.
func (m *Manager) Outdated(pod types.UID) bool {
	m.given.mu.Lock()
	defer m.given.mu.Unlock()
	return slices.ContainsFunc(m.given.byPod[pod], func(p volumePath) bool { return m.store.Outdated(p.volume, p.path) })
}

// Journaled reports whether a pod has been given a volume through its journal.
func (m *Manager) Journaled(pod types.UID) bool {
	m.given.mu.Lock()
	defer m.given.mu.Unlock()
	return slices.ContainsFunc(m.given.byPod[pod], func(p volumePath) bool { return gate.IsMount(p.path) })
}

// Forget notes that no container of a pod has the paths that it was given.
func (m *Manager) Forget(pod types.UID) {
	m.given.mu.Lock()
	defer m.given.mu.Unlock()
	delete(m.given.byPod, pod)
}
