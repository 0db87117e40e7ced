package dra

import (
	"context"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	api "k8s.io/kubelet/pkg/apis/dra/v1"

	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Prepare has all claims of a pod prepared for its sandbox, and returns the CDI names of a container that is about to
// start. Once that has succeeded it needs neither the API nor a driver. An error says why the container has to wait.
func (m *Manager) Prepare(ctx context.Context, pod *v1.Pod, container, sandbox string) (cdi []string, _ error) {
	refs, err := deviceclaims.Of(pod)
	if err != nil {
		return nil, err
	}
	for _, ref := range refs {
		c := m.held(pod, ref.Name)
		if c == nil {
			if c, err = m.take(ctx, pod, ref); err != nil {
				return nil, err
			}
		}
		m.mu.Lock()
		ready := c.Pods[pod.UID] == sandbox
		m.mu.Unlock()
		if !ready { // else it would wait for the turn of another pod, whose driver may hang
			if err := m.inTurn(ctx, c, func() error { return m.prepare(ctx, c, pod.UID, sandbox) }); err != nil {
				return nil, err
			}
		}
		m.mu.Lock()
		cdi = append(cdi, c.cdi(ref.Requests[container])...)
		m.mu.Unlock()
	}
	return cdi, nil
}

// Doubt has a pod's claims prepared again before its next container starts: their CDI specs may be gone.
func (m *Manager) Doubt(pod types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.Claims {
		if _, has := c.Pods[pod]; has {
			c.Pods[pod] = ""
		}
	}
}

// held is the pod's claim of that name; nil: it has not taken it yet.
func (m *Manager) held(pod *v1.Pod, name string) *claim {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.Claims {
		if _, has := c.Pods[pod.UID]; has && c.Name == name {
			return c
		}
	}
	return nil
}

// take gives a pod a claim that the scheduler has reserved for it, once its devices are free of earlier ones.
func (m *Manager) take(ctx context.Context, pod *v1.Pod, ref deviceclaims.Ref) (*claim, error) {
	c, err := m.read(ctx, pod, ref)
	if err != nil {
		return nil, err
	}
	// Not only those with the same devices: partitions of one have other names.
	err = m.unprepareReleased(ctx, func(old *claim) bool {
		return old.UID == c.UID || slices.ContainsFunc(old.Devices, func(d device) bool { return slices.Contains(c.drivers(), d.Driver) })
	})
	if err != nil && ctx.Err() == nil {
		m.cfg.Log.Warn("unprepare the claims of earlier pods", "err", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if have := m.Claims[c.UID]; have != nil && len(have.Pods) > 0 && slices.Equal(have.Devices, c.Devices) {
		c = have
	}
	if err := m.missing(c); err != nil { // so nothing is noted that would have to be unprepared
		return nil, err
	}
	for _, other := range m.Claims {
		if other != c && other.excludes(c) {
			return nil, m.obstacle(other)
		}
	}
	if _, has := c.Pods[pod.UID]; !has { // another of its containers may have been faster
		c.Pods[pod.UID] = ""
	}
	m.Claims[c.UID] = c
	return c, nil
}

// read gets a claim from this peer's own state, which is at least as new as the pod, and needs no quorum.
func (m *Manager) read(ctx context.Context, pod *v1.Pod, ref deviceclaims.Ref) (*claim, error) {
	if m.unreadable != nil { // only Load sets it
		return nil, m.unreadable
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	object, err := m.cfg.API.ResourceClaims(pod.Namespace).Get(ctx, ref.Name, metav1.GetOptions{ResourceVersion: "0"})
	if err == nil && ref.Owned {
		err = resourceclaim.IsForPod(pod, object, false)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the ResourceClaim %s: %w", ref.Name, err)
	case object.Status.Allocation == nil || !resourceclaim.IsReservedForPod(pod, object, false):
		return nil, fmt.Errorf("the ResourceClaim %s is not allocated to the pod. Only the scheduler allocates: "+
			"use a nodeSelector in place of nodeName", ref.Name)
	}
	return newClaim(object), nil
}

// prepare calls the drivers of a claim. It does so for each sandbox, since a reboot empties /var/run/cdi. Called in turn.
func (m *Manager) prepare(ctx context.Context, c *claim, pod types.UID, sandbox string) error {
	m.mu.Lock()
	ready, missing := c.Pods[pod] == sandbox, m.missing(c)
	m.mu.Unlock()
	if ready {
		return nil
	}
	if missing != nil {
		return missing
	}
	if !c.saved { // whatever a driver has begun is unprepared, also after a crash
		if err := m.save(); err != nil {
			return err
		}
		c.saved = true
	}
	var all []prepared
	for _, driver := range c.drivers() {
		answer, err := call(ctx, m, driver, c, "prepare", func(ctx context.Context, client api.DRAPluginClient,
			claims []*api.Claim) (map[string]*api.NodePrepareResourceResponse, error) {
			answer, err := client.NodePrepareResources(ctx, &api.NodePrepareResourcesRequest{Claims: claims})
			return answer.GetClaims(), err
		})
		if err != nil {
			return err
		}
		for _, d := range answer.Devices {
			p := prepared{CDI: d.GetCdiDeviceIds()}
			if i := slices.IndexFunc(p.CDI, func(name string) bool { return !podoptions.IsCDIName(name) }); i >= 0 {
				return fmt.Errorf("the DRA driver %s answered with %.200q, which is not a CDI name", driver, p.CDI[i])
			}
			for _, request := range d.GetRequestNames() {
				p.Requests = append(p.Requests, resourceclaim.BaseRequestRef(request))
			}
			all = append(all, p)
		}
	}
	m.mu.Lock()
	if _, has := c.Pods[pod]; has {
		c.Pods[pod] = sandbox
	}
	c.Prepared = all
	m.mu.Unlock()
	if err := m.save(); err != nil {
		m.Doubt(pod)
		return err
	}
	return nil
}
