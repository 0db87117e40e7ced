package deviceplugin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
	v1helper "k8s.io/kubernetes/pkg/apis/core/v1/helper"

	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// request is what one container wants of one resource.
type request struct {
	name      v1.ResourceName
	container string
	span      span
	resource  *resource
	holding   *holding
}

// requests are those of a container for plugins' resources.
func (m *Manager) requests(pod *v1.Pod, c *v1.Container) (all []request, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(c.Resources.Limits)) {
		if deviceclaims.Backs(pod, name) {
			continue
		}
		if m.unreadable != nil && v1helper.IsExtendedResourceName(name) && !slices.Contains(m.cfg.Configured, name) {
			return nil, m.unreadable
		}
		if r, s := m.resources[name], spanOf(pod, c.Name, name); r != nil && s.n > 0 {
			all = append(all, request{name, c.Name, s, r, r.holding(pod.UID)})
		}
	}
	return all, nil
}

// Allocate gives its devices to a container that is about to start in a sandbox, and has that on disk. They are those
// that it had before, as far as they are healthy. An error says why it has to wait.
func (m *Manager) Allocate(ctx context.Context, pod *v1.Pod, c *v1.Container, sandbox string) (Edits, error) {
	var all Edits
	requests, err := m.requests(pod, c)
	if err != nil {
		return Edits{}, err
	}
	for _, q := range requests {
		g, p, err := m.state(q)
		m.mu.Lock()
		valid := q.holding.valid(g, sandbox, q.span, p)
		m.mu.Unlock()
		if !valid && err == nil {
			g, err = m.grant(ctx, p, q, sandbox)
		}
		if !valid && err != nil {
			return Edits{}, err
		}
		all.add(g.Edits)
	}
	return all, all.makeMountSources()
}

// state is the container's last grant, and the plugin or why there is none.
func (m *Manager) state(q request) (grant, *plugin, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, err := q.resource.serving(q.name)
	return q.holding.Grants[q.container], p, err
}

// grant chooses devices, and has the plugin prepare them.
func (m *Manager) grant(ctx context.Context, p *plugin, q request, sandbox string) (g grant, err error) {
	g = grant{Sandbox: sandbox, PreStart: p.options.PreStartRequired}
	if g.IDs, err = m.choose(ctx, p, q); err != nil {
		return g, err
	}
	answer, err := call(ctx, p, "Allocate", p.client.Allocate,
		&api.AllocateRequest{ContainerRequests: []*api.ContainerAllocateRequest{{DevicesIds: g.IDs}}})
	if err == nil {
		if g.Edits, err = editsOf(answer, m.cfg.Dir); err != nil {
			err = fmt.Errorf("the device plugin for %s answered Allocate with %w", p.name, err)
		}
	}
	if m.note(q, err) != nil {
		return g, err
	}
	m.keep(q, g)
	if err = m.save(); err != nil {
		m.keep(q, grant{})
	}
	return g, err
}

func (m *Manager) keep(q request, g grant) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q.holding.Grants[q.container] = g
}

// choose fills the container's slots. Another may take a preferred device while the plugin is being asked.
func (m *Manager) choose(ctx context.Context, p *plugin, q request) ([]string, error) {
	m.mu.Lock()
	kept, free, err := q.resource.offer(p, q.holding, q.span)
	m.mu.Unlock()
	if err != nil {
		return nil, err
	}
	var preferred []string
	if p.options.GetPreferredAllocationAvailable && int64(len(kept)) < q.span.n {
		answer, err := call(ctx, p, "GetPreferredAllocation", p.client.GetPreferredAllocation,
			&api.PreferredAllocationRequest{ContainerRequests: []*api.ContainerPreferredAllocationRequest{{
				AvailableDeviceIDs: slices.Concat(kept, free), MustIncludeDeviceIDs: kept, AllocationSize: int32(q.span.n),
			}}})
		if err != nil {
			return nil, m.note(q, err)
		}
		if len(answer.ContainerResponses) > 0 {
			preferred = answer.ContainerResponses[0].DeviceIDs
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return q.resource.fill(p, q.holding, q.span, preferred)
}

// note keeps the outcome of a call for [Manager.Faults], and returns it.
func (m *Manager) note(q request, err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	q.holding.failed = err
	return err
}

// PreStart calls the plugins that want to know of each start of a container. It comes after [Manager.Allocate].
func (m *Manager) PreStart(ctx context.Context, pod *v1.Pod, c *v1.Container) error {
	requests, err := m.requests(pod, c)
	if err != nil {
		return err
	}
	for _, q := range requests {
		g, p, err := m.state(q)
		switch {
		case !g.PreStart:
			err = nil
		case err != nil:
			return err
		default:
			_, err = call(ctx, p, "PreStartContainer", p.client.PreStartContainer,
				&api.PreStartContainerRequest{DevicesIds: g.IDs})
		}
		if m.note(q, err) != nil {
			return err
		}
	}
	return nil
}

// Release frees the devices of a pod of which nothing runs or starts any more. It writes nothing: the checkpoint is
// written before another pod has them. Idempotent.
func (m *Manager) Release(uid types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.resources {
		delete(r.Pods, uid)
	}
}

// Lost names a device of the pod that its plugin calls unhealthy, or lists no more; "": none is known to be so. Those
// that only init containers had do not count.
func (m *Manager) Lost(pod *v1.Pod) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.resources)) {
		h := m.resources[name].Pods[pod.UID]
		p, err := m.resources[name].serving(name)
		if h == nil || err != nil {
			continue
		}
		for i, c := range spec.Containers(pod) {
			for _, id := range h.Grants[c.Name].IDs {
				if keepsRunning(pod, i) && !p.healthy[id] {
					return fmt.Sprintf("%.64q of %s", id, name)
				}
			}
		}
	}
	return ""
}
