package deviceplugin

import (
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/rundigitalplatform/rookery/node/spec"
)

// holding is what a pod has of a resource. Each container uses a [span] of its slots.
type holding struct {
	Slots  map[int64]string `json:"slots"`  // device IDs
	Grants map[string]grant `json:"grants"` // by container

	failed error // the last call of the plugin for this pod
}

// grant is a plugin's answer for a container. It holds for one sandbox: what the plugin has prepared may not outlast a
// reboot.
type grant struct {
	Sandbox  string   `json:"sandbox"`
	IDs      []string `json:"ids"`
	Edits    Edits    `json:"edits"`
	PreStart bool     `json:"preStart,omitempty"`
}

// span is a range of slots.
type span struct{ first, n int64 }

// spanOf begins after the slots of the earlier containers that keep running. So containers that run together share no
// device, those of an init container pass on, and a pod has as many slots as the scheduler counts for it.
func spanOf(pod *v1.Pod, container string, name v1.ResourceName) (s span) {
	for i, c := range spec.Containers(pod) {
		limit := c.Resources.Limits[name]
		if c.Name == container {
			return span{s.first, limit.Value()}
		}
		if keepsRunning(pod, i) {
			s.first += limit.Value()
		}
	}
	return span{}
}

// keepsRunning is false for an init container that is no sidecar. i counts as in [spec.Containers].
func keepsRunning(pod *v1.Pod, i int) bool {
	return i >= len(pod.Spec.InitContainers) || spec.IsSidecar(&pod.Spec.InitContainers[i])
}

// holding returns the pod's, which is empty at first.
func (r *resource) holding(uid types.UID) *holding {
	if r.Pods == nil {
		r.Pods = map[types.UID]*holding{}
	}
	if r.Pods[uid] == nil {
		r.Pods[uid] = &holding{Slots: map[int64]string{}, Grants: map[string]grant{}}
	}
	return r.Pods[uid]
}

// offer returns the healthy devices that a span has, and those that nobody has; or an error if they are too few.
func (r *resource) offer(p *plugin, h *holding, s span) (kept, free []string, err error) {
	taken := sets.New[string]()
	for _, other := range r.Pods {
		for slot, id := range other.Slots {
			taken.Insert(id)
			if other == h && slot >= s.first && slot-s.first < s.n && p.healthy[id] {
				kept = append(kept, id)
			}
		}
	}
	slices.Sort(kept)
	free = slices.DeleteFunc(p.usable(), taken.Has)
	if have := len(kept) + len(free); int64(have) < s.n {
		return nil, nil, fmt.Errorf("it needs %d of %s, and this machine has %d healthy and free", s.n, p.name, have)
	}
	return kept, free, nil
}

// fill puts a healthy device into every slot of the span, or changes nothing. Preferred ones come first, if they are
// free.
func (r *resource) fill(p *plugin, h *holding, s span, preferred []string) (ids []string, err error) {
	_, free, err := r.offer(p, h, s)
	if err != nil {
		return nil, err
	}
	for slot := s.first; slot < s.first+s.n; slot++ {
		if !p.healthy[h.Slots[slot]] {
			i := max(0, slices.IndexFunc(free, func(id string) bool { return slices.Contains(preferred, id) }))
			h.Slots[slot] = free[i]
			free = slices.Delete(free, i, i+1)
		}
		ids = append(ids, h.Slots[slot])
	}
	return ids, nil
}

// valid tells whether a grant is of this sandbox, and of the devices that the span has now. With a plugin, they also
// have to be healthy.
func (h *holding) valid(g grant, sandbox string, s span, p *plugin) bool {
	for i, id := range g.IDs {
		if h.Slots[s.first+int64(i)] != id || p != nil && !p.healthy[id] {
			return false
		}
	}
	return g.Sandbox == sandbox
}
