package dra

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	api "k8s.io/kubelet/pkg/apis/dra/v1"
	"k8s.io/utils/ptr"
)

// claim is one allocation of a ResourceClaim that a driver may have prepared. The checkpoint has its exported fields.
type claim struct {
	// These never change.
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	Devices   []device  `json:"devices"`

	// Pods have it, each with the sandbox for which it was prepared; "": none. Without pods it is released, and stays so
	// until it is unprepared and forgotten.
	Pods     map[types.UID]string `json:"pods,omitempty"`
	Prepared []prepared           `json:"prepared,omitempty"`

	failed map[string]error // by driver
	busy   chan struct{}    // not nil while somebody has the turn to call its drivers; closed after
	saved  bool             // the checkpoint has it; only who has the turn looks
}

// device is one that the scheduler has allocated.
type device struct {
	Driver string `json:"driver"`
	Pool   string `json:"pool"`
	Name   string `json:"name"`
	Shared bool   `json:"shared,omitempty"` // other claims may have it too
}

// prepared are CDI names, and the requests that they are for; none: all.
type prepared struct {
	Requests []string `json:"requests,omitempty"`
	CDI      []string `json:"cdi,omitempty"`
}

// newClaim takes one that is allocated.
func newClaim(from *resourcev1.ResourceClaim) *claim {
	c := &claim{Namespace: from.Namespace, Name: from.Name, UID: from.UID, Pods: map[types.UID]string{}}
	for _, r := range from.Status.Allocation.Devices.Results {
		c.Devices = append(c.Devices, device{r.Driver, r.Pool, r.Device, r.ShareID != nil || ptr.Deref(r.AdminAccess, false)})
	}
	return c
}

func (c *claim) drivers() (names []string) {
	for _, d := range c.Devices {
		names = append(names, d.Driver)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// excludes tells whether two cannot be prepared at once.
func (c *claim) excludes(other *claim) bool {
	return c.UID == other.UID || slices.ContainsFunc(c.Devices, func(d device) bool {
		return !d.Shared && slices.Contains(other.Devices, d)
	})
}

// cdi are the names for some requests, of which "" stands for all.
func (c *claim) cdi(requests []string) (names []string) {
	for _, p := range c.Prepared {
		if slices.ContainsFunc(requests, func(request string) bool {
			return request == "" || len(p.Requests) == 0 || slices.Contains(p.Requests, request)
		}) {
			names = append(names, p.CDI...)
		}
	}
	return names
}

// inTurn runs f while nobody else calls the claim's drivers about it.
func (m *Manager) inTurn(ctx context.Context, c *claim, f func() error) error {
	m.mu.Lock()
	for c.busy != nil {
		busy := c.busy
		m.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return ctx.Err()
		}
		m.mu.Lock()
	}
	c.busy = make(chan struct{})
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		close(c.busy)
		c.busy = nil
	}()
	return f()
}

// Release takes its claims from a pod that has ended. Those that no other pod has are unprepared by [Manager.Run], so a
// driver that has gone holds up no deletion. It is idempotent, and does not block.
func (m *Manager) Release(pod types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.Claims {
		if _, has := c.Pods[pod]; has {
			delete(c.Pods, pod)
			m.loop.Within(0)
		}
	}
}

// unprepareReleased unprepares the chosen claims that no pod has. Those of a driver that is away wait for its return.
func (m *Manager) unprepareReleased(ctx context.Context, chosen func(*claim) bool) (failures error) {
	m.mu.Lock()
	released := slices.DeleteFunc(slices.Collect(maps.Values(m.Claims)), func(c *claim) bool {
		return len(c.Pods) > 0 || !chosen(c) || m.missing(c) != nil
	})
	m.mu.Unlock()
	for _, c := range released {
		failures = errors.Join(failures, m.inTurn(ctx, c, func() error { return m.unprepare(ctx, c) }))
	}
	return failures
}

// missing names a driver of the claim that is not running. Called with mu.
func (m *Manager) missing(c *claim) error {
	for _, name := range c.drivers() {
		if _, err := m.Drivers[name].serving(name); err != nil {
			return err
		}
	}
	return nil
}

// unprepare forgets a released claim once its drivers have. Called in turn.
func (m *Manager) unprepare(ctx context.Context, c *claim) error {
	m.mu.Lock()
	forgotten := m.Claims[c.UID] != c
	m.mu.Unlock()
	if forgotten {
		return nil
	}
	if err := m.save(); err != nil { // a later daemon must not take it for prepared
		return err
	}
	for _, driver := range c.drivers() {
		_, err := call(ctx, m, driver, c, "unprepare", func(ctx context.Context, client api.DRAPluginClient,
			claims []*api.Claim) (map[string]*api.NodeUnprepareResourceResponse, error) {
			answer, err := client.NodeUnprepareResources(ctx, &api.NodeUnprepareResourcesRequest{Claims: claims})
			return answer.GetClaims(), err
		})
		if err != nil {
			return err
		}
	}
	m.mu.Lock()
	delete(m.Claims, c.UID)
	m.mu.Unlock()
	m.cfg.Changed()
	return m.save()
}

// obstacle says why a claim has to wait for another one. Called with mu.
func (m *Manager) obstacle(other *claim) error {
	why := errors.New("its pods are still there")
	if len(other.Pods) == 0 {
		why = errors.New("it is being unprepared")
		for _, err := range append(slices.Collect(maps.Values(other.failed)), m.missing(other)) {
			if err != nil {
				why = err
			}
		}
	}
	return fmt.Errorf("an earlier allocation of the ResourceClaim %s/%s is in its way: %w", other.Namespace, other.Name, why)
}
