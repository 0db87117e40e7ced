package node

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/node/internal/deviceplugin"
)

// waitingForDevice is the reason of a container, and of its event, while a device or its plugin is not there.
const waitingForDevice = "WaitingForDevice"

// plugins are the agent's device plugins.
type plugins struct {
	*deviceplugin.Manager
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
	p.server = &deviceplugin.Server{Manager: p.Manager, Label: a.mounts.LabelDir, Go: func(f func(context.Context)) {
		if !a.spawn(func() { f(a.ctx) }) {
			f(a.ctx)
		}
	}}
	return p
}

// resumePlugins goes on where the last daemon has stopped, if that had plugins.
func (a *Agent) resumePlugins() {
	a.plugins.Load(func(uid types.UID) bool {
		_, err := os.Stat(a.mounts.PodDir(uid))
		return !errors.Is(err, fs.ErrNotExist)
	})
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

// devicesChanged updates the Node, and has the containers that wait for a device try at once.
func (a *Agent) devicesChanged() {
	a.node.kick()
	a.plugins.watch.loop.Changed(0)
	for _, w := range a.allWorkers() {
		w.mu.Lock()
		waiting := w.awaitingDevices()
		for _, name := range waiting {
			w.memory[name].Retry = time.Time{}
		}
		w.mu.Unlock()
		if len(waiting) > 0 {
			w.kick()
		}
	}
}

// awaitingDevices are the containers that do. Called with mu.
func (w *worker) awaitingDevices() (names []string) {
	for name, m := range w.memory {
		if m.Waiting != nil && m.Waiting.Reason == waitingForDevice {
			names = append(names, name)
		}
	}
	return names
}

// deviceWait turns the outcome of a step with plugins into the container's state; nil: it need not wait.
func (w *worker) deviceWait(ctx context.Context, container string, err error) *waiting {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		if slices.Contains(w.awaitingDevices(), container) {
			w.memory[container].Waiting = nil
		}
		return nil
	}
	if ctx.Err() == nil {
		w.tellOnce(waitingForDevice+container, v1.EventTypeWarning, waitingForDevice, "Container %s waits: %v", container, err)
	}
	return &waiting{waitingForDevice, err.Error(), retryConfig}
}

// DeviceFaults calls report for each device plugin that does not work, and each pod that has lost a device. id stays
// the same while the fault lasts.
func (a *Agent) DeviceFaults(report func(id, what, do string)) {
	for _, f := range slices.Concat(a.plugins.Faults(), a.plugins.watch.lastFaults()) {
		report(f.ID, f.What, f.Do)
	}
}
