// Package deviceplugin is the kubelet's end of Kubernetes' device plugin API. A [Server] takes registrations, those
// of DRA drivers too; a [Manager] follows the plugins' devices, allocates them to containers and keeps that on disk.
// Neither does anything until a pod mounts the plugins' directory. Package node decides what becomes of a pod without
// its device. See docs/design/devices.md.
package deviceplugin

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// forgetAfter is how long a plugin that has gone, or was refused, is remembered; as in the kubelet.
const forgetAfter = 5 * time.Minute

// Config is what a [Manager] needs.
type Config struct {
	Dir Dir
	// Configured are the resources that the peer counts itself. No plugin may have one.
	Configured []v1.ResourceName
	// Changed is told that plugins or their devices have changed. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Manager has the plugins' resources, and what pods hold of them. Its methods may be called concurrently, and only
// those with a context wait for a plugin.
type Manager struct {
	cfg    Config
	saving sync.Mutex // held while the checkpoint is written; taken before mu

	mu         sync.Mutex
	resources  map[v1.ResourceName]*resource
	refused    map[v1.ResourceName]refusal
	unreadable error // of the checkpoint: who holds what is not known, so nothing is allocated
}

// resource is one kind of device. The checkpoint has its exported fields.
type resource struct {
	Pods map[types.UID]*holding `json:"pods,omitempty"`

	plugins  []*plugin // that are connected, oldest first: two overlap in a rolling update
	left     time.Time // when one last went
	recorded bool      // the checkpoint names it
}

type refusal struct {
	why error
	at  time.Time
}

// NewManager returns a manager that knows nothing until [Manager.Load].
func NewManager(cfg Config) *Manager {
	return &Manager{cfg: cfg, resources: map[v1.ResourceName]*resource{}, refused: map[v1.ResourceName]refusal{}}
}

// serving is the newest plugin that works, or why there is none.
func (r *resource) serving(name v1.ResourceName) (*plugin, error) {
	why := "is not running, or has not registered"
	for _, p := range slices.Backward(r.plugins) {
		switch {
		case p.hung:
			why = "does not answer"
		case p.healthy == nil:
			why = "has not listed its devices"
		default:
			return p, nil
		}
	}
	return nil, fmt.Errorf("the device plugin for %s %s", name, why)
}

// Count is how many devices a resource has.
type Count struct{ All, Healthy int64 }

// Counts has every known resource. One without a working plugin has no devices.
func (m *Manager) Counts() map[v1.ResourceName]Count {
	m.mu.Lock()
	defer m.mu.Unlock()
	counts := map[v1.ResourceName]Count{}
	for name, r := range m.resources {
		counts[name] = Count{}
		if p, err := r.serving(name); err == nil {
			counts[name] = Count{All: int64(len(p.healthy)), Healthy: int64(len(p.usable()))}
		}
	}
	return counts
}

// Forget drops the resources whose plugins have long been gone, unless a pod holds or wants them.
func (m *Manager) Forget(wanted func(v1.ResourceName) bool) error {
	m.mu.Lock()
	had := len(m.resources)
	maps.DeleteFunc(m.resources, func(name v1.ResourceName, r *resource) bool {
		return len(r.plugins)+len(r.Pods) == 0 && time.Since(r.left) > forgetAfter && !wanted(name)
	})
	same := len(m.resources) == had
	m.mu.Unlock()
	if same {
		return nil
	}
	m.cfg.Changed()
	return m.save()
}

// Fault is something wrong with devices, and its cure. ID stays the same while it lasts.
type Fault struct{ ID, What, Do string }

// Faults are those of the plugins and of the checkpoint, in no order.
func (m *Manager) Faults() (all []Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unreadable != nil {
		do := "delete the pods there that have devices; then delete " + m.checkpoint() + ", and restart rookery"
		return []Fault{{"device-plugins", m.unreadable.Error(), do}}
	}
	const do = "find the plugin's pod there with `rookery get pods -A -o wide`, read its log, and delete it to restart it"
	for name, r := range m.resources {
		_, err := r.serving(name)
		for _, h := range r.Pods {
			err = cmp.Or(err, h.failed)
		}
		if err != nil {
			all = append(all, Fault{"device-plugin/" + string(name), err.Error(), do})
		}
	}
	maps.DeleteFunc(m.refused, func(_ v1.ResourceName, r refusal) bool { return time.Since(r.at) > forgetAfter })
	for name, r := range m.refused {
		what := fmt.Sprintf("the device plugin for %s could not register: %v", name, r.why)
		all = append(all, Fault{"device-plugin/" + string(name) + "/refused", what, do})
	}
	return all
}
