package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"

	"github.com/rundigitalplatform/rookery/node/deviceplugin"
	"github.com/rundigitalplatform/rookery/node/dra"
	"github.com/rundigitalplatform/rookery/runtime"
)

// waitingForDevice is the reason of a container, and of its event, while a device or its plugin is not there.
const waitingForDevice = "WaitingForDevice"

// plugins are the agent's device plugins and DRA drivers.
type plugins struct {
	*deviceplugin.Manager
	claims *dra.Manager
	api    typedresource.ResourceV1Interface
	dir    deviceplugin.Dir
	server *deviceplugin.Server
	watch  *deviceWatch
}

func (a *Agent) newPlugins() plugins {
	p, own := plugins{dir: deviceplugin.Dir(a.cfg.PluginDir), watch: newDeviceWatch(a)}, a.cfg.Resources
	p.Manager = deviceplugin.NewManager(deviceplugin.Config{
		Dir: p.dir, Configured: slices.AppendSeq(slices.Collect(maps.Keys(own.Devices)), maps.Keys(own.Extended)),
		Changed: func() { a.spawn(a.devicesChanged) }, Log: a.log,
	})
	p.api = cmp.Or(a.cfg.Devices, a.cfg.Client.ResourceV1())
	p.claims = dra.NewManager(dra.Config{
		Node: a.cfg.Name, Dir: p.dir, API: p.api, Changed: func() { a.spawn(a.devicesChanged) }, Log: a.log,
	})
	p.server = &deviceplugin.Server{Manager: p.Manager, Drivers: p.claims, Label: a.mounts.LabelDir, Go: func(f func(context.Context)) {
		if !a.spawn(func() { f(a.ctx) }) {
			f(a.ctx)
		}
	}}
	return p
}

// resumePlugins goes on where the last daemon has stopped, if that had plugins.
func (a *Agent) resumePlugins() {
	here := func(uid types.UID) bool {
		_, err := os.Stat(a.mounts.PodDir(uid))
		return !errors.Is(err, fs.ErrNotExist)
	}
	a.plugins.Load(here)
	a.plugins.claims.Load(here)
	if a.plugins.dir.Used() {
		if err := a.plugins.server.Start(); err != nil {
			a.log.Warn("resume device plugins", "err", err) // each plugin's pod tries again
		}
	}
}

// mounting returns the pod as its volumes are to be mounted. If it may be a plugin, it can register from now on.
func (p plugins) mounting(pod *v1.Pod) (*v1.Pod, error) {
	if redirected := p.dir.Redirect(pod); redirected != pod {
		return redirected, p.server.Start()
	}
	return pod, nil
}

// edits gives a container that is about to start the devices of its claims and of its plugins.
func (p plugins) edits(ctx context.Context, pod *v1.Pod, c *v1.Container, sandbox string) (deviceplugin.Edits, error) {
	cdi, err := p.claims.Prepare(ctx, pod, c.Name, sandbox)
	if err != nil {
		return deviceplugin.Edits{}, err
	}
	edits, err := p.Allocate(ctx, pod, c, sandbox)
	edits.CDI = append(edits.CDI, cdi...)
	return edits, err
}

// release frees the devices of a pod that has ended. It is idempotent, and does not block.
func (p plugins) release(uid types.UID) {
	p.Release(uid)
	p.claims.Release(uid)
}

// failed adds the cure to the engine's error about a container with CDI devices. The engine has only text to go by.
func (p plugins) failed(pod types.UID, c runtime.ContainerSpec, err error) error {
	switch {
	case err == nil || len(c.CDIDevices) == 0:
	case strings.Contains(err.Error(), "CDI devices"):
		p.claims.Doubt(pod)
		return fmt.Errorf("%w. Podman finds no CDI spec for it that it can read. The spec must be in the machine's /var/run/cdi "+
			"or /etc/cdi, which a driver's pod mounts as a hostPath. Podman 4.3 reads cdiVersion 0.5.0 at most: "+
			"for a newer spec, upgrade Podman", err)
	case strings.Contains(err.Error(), deviceplugin.DriversPath+"/"):
		return fmt.Errorf("%w. The CDI spec names a file of its driver: make the machine's %s a link to %s",
			err, deviceplugin.DriversPath, p.dir.Drivers())
	}
	return err
}

// devicesChanged updates the Node, and has the containers that wait for a device try at once.
func (a *Agent) devicesChanged() {
	a.node.kick()
	a.plugins.watch.loop.Changed(0)
	for _, w := range a.allWorkers() {
		w.send(func(s *podState) {
			for _, name := range s.memory.awaitingDevices() {
				s.memory[name].Retry = time.Time{}
				s.requestStep()
			}
		})
	}
}

// DeviceFaults calls report for each device plugin or DRA driver that does not work, and each pod that has lost a device.
// id stays the same while the fault lasts.
func (a *Agent) DeviceFaults(report func(id, what, do string)) {
	for _, f := range slices.Concat(a.plugins.Faults(), a.plugins.claims.Faults(), a.plugins.watch.lastFaults()) {
		report(f.ID, f.What, f.Do)
	}
}
