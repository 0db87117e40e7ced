package deviceplugin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	v1 "k8s.io/api/core/v1"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/node/devices"
)

const (
	// callTimeout bounds every call of a plugin. The kubelet has it for PreStartContainer alone.
	callTimeout = api.KubeletPreStartContainerRPCTimeoutInSecs * time.Second
	// pingEvery: a plugin that hangs is as silent as one whose devices do not change, so it has to be asked.
	pingEvery = 30 * time.Second
)

// plugin is one that is connected.
type plugin struct {
	name    v1.ResourceName
	client  api.DevicePluginClient
	options *api.DevicePluginOptions

	// Under the manager's mu:
	healthy map[string]bool // by device ID; nil: not listed yet
	hung    bool
}

// usable are the healthy devices, sorted.
func (p *plugin) usable() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.healthy)), func(id string) bool { return !p.healthy[id] })
}

// call makes one call of a plugin, and words its failure.
func call[In, Out any](ctx context.Context, p *plugin, name string,
	method func(context.Context, In, ...grpc.CallOption) (Out, error), in In) (Out, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := method(ctx, in, grpc.WaitForReady(true)) // some register before they listen
	switch {
	case err == nil:
		return out, nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return out, fmt.Errorf("the device plugin for %s did not answer %s within %v", p.name, name, callTimeout)
	}
	said := printable.Short(status.Convert(err).Message(), 300)
	return out, fmt.Errorf("the device plugin for %s failed at %s: %s", p.name, name, said)
}

// Register accepts a plugin that speaks these versions of the API. The caller must then run follow, which returns when
// the plugin has gone or its context ends.
func (m *Manager) Register(ctx context.Context, name v1.ResourceName, versions []string,
	client api.DevicePluginClient) (follow func(context.Context), err error) {
	p := &plugin{name: name, client: client}
	if err = m.check(name, versions); err == nil {
		p.options, err = call(ctx, p, "GetDevicePluginOptions", client.GetDevicePluginOptions, &api.Empty{})
	}
	if err == nil {
		err = m.add(p)
	}
	if err != nil {
		m.change(func() { m.refused[v1.ResourceName(printable.Short(string(name), 320))] = refusal{err, time.Now()} })
		return nil, err
	}
	m.cfg.Log.Info("device plugin has registered", "resource", name)
	return func(ctx context.Context) { m.follow(ctx, p) }, nil
}

func (m *Manager) check(name v1.ResourceName, versions []string) error {
	switch {
	case m.unreadable != nil: // only Load sets it
		return m.unreadable
	case !slices.Contains(versions, api.Version):
		return fmt.Errorf("it speaks %q of the device plugin API; use a release that speaks %s", versions, api.Version)
	case slices.Contains(m.cfg.Configured, name):
		return fmt.Errorf("this peer's configuration has %s in devices or extended-resources; remove it there", name)
	}
	return devices.Check(name)
}

// add has a new resource on disk before it is advertised: after a reboot, its pods must know to wait for a plugin.
func (m *Manager) add(p *plugin) error {
	m.mu.Lock()
	r, known := m.resources[p.name]
	if !known {
		r = &resource{}
		m.resources[p.name] = r
	}
	r.plugins = append(r.plugins, p)
	delete(m.refused, p.name)
	recorded := r.recorded
	m.mu.Unlock()
	if !recorded {
		if err := m.save(); err != nil {
			m.remove(p)
			return err
		}
	}
	m.change(func() { r.recorded = true })
	return nil
}

func (m *Manager) remove(p *plugin) {
	m.change(func() {
		r := m.resources[p.name]
		r.plugins, r.left = slices.DeleteFunc(r.plugins, func(other *plugin) bool { return other == p }), time.Now()
	})
}

// change runs f with mu, and tells of it.
func (m *Manager) change(f func()) {
	m.mu.Lock()
	f()
	m.mu.Unlock()
	m.cfg.Changed()
}

func (m *Manager) follow(ctx context.Context, p *plugin) {
	ctx, cancel := context.WithCancel(ctx)
	var pinging sync.WaitGroup
	pinging.Go(func() { m.ping(ctx, p) })
	if err := m.watch(ctx, p); ctx.Err() == nil {
		m.cfg.Log.Warn("device plugin has gone", "resource", p.name, "err", err)
	}
	m.remove(p)
	cancel()
	pinging.Wait()
}

// watch takes in the plugin's lists of devices until there is an error.
func (m *Manager) watch(ctx context.Context, p *plugin) error {
	stream, err := p.client.ListAndWatch(ctx, &api.Empty{})
	if err != nil {
		return err
	}
	for {
		list, err := stream.Recv()
		if err != nil {
			return err
		}
		healthy := map[string]bool{}
		for _, d := range list.Devices {
			healthy[d.ID] = d.Health == api.Healthy && d.ID != "" // "" is an empty slot
		}
		if p.healthy == nil || !maps.Equal(p.healthy, healthy) { // only this goroutine writes it
			m.change(func() { p.healthy = healthy })
		}
	}
}

func (m *Manager) ping(ctx context.Context, p *plugin) {
	for backoff.Sleep(ctx, pingEvery) {
		_, err := call(ctx, p, "GetDevicePluginOptions", p.client.GetDevicePluginOptions, &api.Empty{})
		if hung := err != nil; hung != p.hung { // only this goroutine writes it
			m.change(func() { p.hung = hung })
		}
	}
}
