// Package plugintest is a device plugin without a socket, for tests in fake time.
package plugintest

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	api "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"
)

// Plugin is an [api.DevicePluginClient]. It prefers the last devices, and names a container's in the variable IDS.
type Plugin struct {
	PreStart bool
	Hung     atomic.Bool

	lists chan *api.ListAndWatchResponse
	mu    sync.Mutex
	calls []string
}

// New returns a plugin that has not listed its devices.
func New() *Plugin { return &Plugin{lists: make(chan *api.ListAndWatchResponse)} }

// List blocks until the list is received. A device with ! before its ID is unhealthy.
func (p *Plugin) List(ids ...string) {
	list := &api.ListAndWatchResponse{}
	for _, id := range ids {
		d := &api.Device{ID: strings.TrimPrefix(id, "!"), Health: api.Healthy}
		if d.ID != id {
			d.Health = api.Unhealthy
		}
		list.Devices = append(list.Devices, d)
	}
	p.lists <- list
}

// Crash ends the stream of lists.
func (p *Plugin) Crash() { close(p.lists) }

// Calls returns and forgets those that were made for containers.
func (p *Plugin) Calls() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	calls := p.calls
	p.calls = nil
	return strings.Join(calls, "; ")
}

func (p *Plugin) answer(ctx context.Context, call ...any) error {
	if p.Hung.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(call) > 0 {
		p.calls = append(p.calls, fmt.Sprint(call...))
	}
	return nil
}

func (p *Plugin) GetDevicePluginOptions(ctx context.Context, _ *api.Empty, _ ...grpc.CallOption) (*api.DevicePluginOptions, error) {
	return &api.DevicePluginOptions{PreStartRequired: p.PreStart, GetPreferredAllocationAvailable: true}, p.answer(ctx)
}

func (p *Plugin) GetPreferredAllocation(ctx context.Context, in *api.PreferredAllocationRequest,
	_ ...grpc.CallOption) (*api.PreferredAllocationResponse, error) {
	r := in.ContainerRequests[0]
	all, must := r.AvailableDeviceIDs, r.MustIncludeDeviceIDs
	ids := slices.Concat(must, all[len(all)+len(must)-int(r.AllocationSize):], []string{"unheard-of"})
	return &api.PreferredAllocationResponse{ContainerResponses: []*api.ContainerPreferredAllocationResponse{{DeviceIDs: ids}}},
		p.answer(ctx, "prefer ", r.AllocationSize, " with ", must)
}

func (p *Plugin) Allocate(ctx context.Context, in *api.AllocateRequest, _ ...grpc.CallOption) (*api.AllocateResponse, error) {
	ids := in.ContainerRequests[0].DevicesIds
	env := map[string]string{"IDS": strings.Join(ids, " ")}
	return &api.AllocateResponse{ContainerResponses: []*api.ContainerAllocateResponse{{Envs: env}}}, p.answer(ctx, "allocate ", ids)
}

func (p *Plugin) PreStartContainer(ctx context.Context, in *api.PreStartContainerRequest,
	_ ...grpc.CallOption) (*api.PreStartContainerResponse, error) {
	return &api.PreStartContainerResponse{}, p.answer(ctx, "prestart ", in.DevicesIds)
}

func (p *Plugin) ListAndWatch(ctx context.Context, _ *api.Empty, _ ...grpc.CallOption) (api.DevicePlugin_ListAndWatchClient, error) {
	return stream{ctx: ctx, lists: p.lists}, nil
}

type stream struct {
	grpc.ClientStream
	ctx   context.Context
	lists chan *api.ListAndWatchResponse
}

func (s stream) Recv() (*api.ListAndWatchResponse, error) {
	select {
	case list, open := <-s.lists:
		if open {
			return list, nil
		}
	case <-s.ctx.Done():
	}
	return nil, io.EOF
}
