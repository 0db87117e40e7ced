package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// sandboxCalls are the blocking calls on a pod's sandbox, which tasks make.
type sandboxCalls struct {
	podContext
	sandbox *runtime.Sandbox // nil: there is none
}

func (s *podState) sandboxCalls() sandboxCalls { return sandboxCalls{s.podContext, s.view.sandbox} }

// create completes a spec with what depends on the machine, and runs the sandbox.
func (c sandboxCalls) create(ctx context.Context, wanted runtime.SandboxSpec, deadline time.Time) (_ runtime.Sandbox, err error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if spec.OwnUsers(c.pod) {
		if wanted.IDs, err = c.a.mounts.IDs(c.pod.UID); err != nil {
			return runtime.Sandbox{}, err
		}
	}
	if wanted.Handler, err = c.a.handler(c.pod); err != nil {
		return runtime.Sandbox{}, err
	}
	wanted.SELinux = spec.SandboxLabel(c.pod, c.a.cfg.Host)
	sandbox, err := c.a.cfg.Runtime.RunSandbox(ctx, wanted)
	if errors.Is(err, runtime.ErrNoHandler) {
		return sandbox, fmt.Errorf("failed to get sandbox runtime: no runtime for %q is configured: %w", wanted.Handler, err)
	}
	if errors.Is(err, runtime.ErrExists) { // an earlier call made it, and its answer was lost
		list, listErr := c.list(ctx)
		if i := slices.IndexFunc(list, func(have runtime.Sandbox) bool { return have.Name == wanted.Name }); i >= 0 {
			return list[i], nil
		}
		err = errors.Join(err, listErr)
	}
	return sandbox, err
}

// list returns all sandboxes of the pod.
func (c sandboxCalls) list(ctx context.Context) ([]runtime.Sandbox, error) {
	return c.a.cfg.Runtime.List(ctx, map[string]string{spec.LabelPodUID: string(c.pod.UID)})
}

// attach wires the sandbox, writes the pod's /etc, and returns the pod's addresses.
func (c sandboxCalls) attach(ctx context.Context) (ips []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	cfg := c.a.cfg
	ips = cfg.hostIPs()
	var resolver netip.Addr
	err = c.sandbox.WithNetwork(func(pid int) (err error) {
		if !c.pod.Spec.HostNetwork {
			addrs, err := c.attachNetwork(ctx, pid)
			if err != nil {
				return err
			}
			ips = nil
			for _, addr := range addrs {
				ips = append(ips, addr.String())
			}
		}
		resolver, err = c.routeResolver(pid)
		return err
	})
	if err != nil {
		return nil, err
	}
	return ips, c.a.mounts.WriteEtc(c.pod, mounts.Etc{
		Options: c.options, Resolver: resolver, Gateways: cfg.gateways(), Sandbox: fmt.Sprint(c.sandbox.ID, "/", c.sandbox.PID),
		PodIPs: ips, ClusterDNS: cfg.ClusterDNS, ClusterDomain: cfg.ClusterDomain,
		HostHosts: hostFile("/etc/hosts"), HostResolv: machineResolvConf(),
	})
}

func (c sandboxCalls) unplug(context.Context) error { return c.a.cfg.Unplug(string(c.pod.UID)) }

// remove removes the sandbox. The pod keeps its writable layers, its files and its addresses in the cluster.
func (c sandboxCalls) remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c.reportLayer(c.a.layers.Hold(ctx, c.pod, c.options, c.sandbox.Containers, false))
	if err := c.leaveLANs(); err != nil {
		return err
	}
	return c.a.cfg.Runtime.RemoveSandbox(ctx, c.sandbox.ID)
}

// stop stops the sandbox and frees the pod's addresses.
func (c sandboxCalls) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.end(ctx, c.a.cfg.Runtime.StopSandbox)
}

// erase removes all that the pod has on this machine, except for the writable layers if keepsLayers is set. inAPI is whether
// the API still has the pod. If not, its eviction may have been missed, so its layers are kept in any case.
func (c sandboxCalls) erase(ctx context.Context, keepsLayers, inAPI bool) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if c.sandbox != nil && keepsLayers {
		c.reportLayer(c.a.layers.Hold(ctx, c.pod, c.options, c.sandbox.Containers, inAPI))
	}
	if err := c.end(ctx, c.a.cfg.Runtime.RemoveSandbox); err != nil {
		return err
	}
	return c.a.cleanUp(c.pod.UID)
}

// end stops or removes the sandbox, if there is one, and frees the pod's addresses.
func (c sandboxCalls) end(ctx context.Context, stopOrRemove func(ctx context.Context, id string) error) error {
	if c.sandbox != nil {
		if err := stopOrRemove(ctx, c.sandbox.ID); err != nil && !errors.Is(err, runtime.ErrNotFound) {
			return err
		}
	}
	if !podoptions.HasOwnAddress(c.pod) {
		return nil
	}
	return c.a.cfg.Network.Detach(ctx, string(c.pod.UID))
}
