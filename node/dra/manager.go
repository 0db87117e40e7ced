// Package dra is the kubelet's part of dynamic resource allocation: it has drivers prepare the ResourceClaims of pods and
// unprepare them, keeps on disk which are prepared, and deletes the ResourceSlices of drivers that have gone. It does
// nothing until a driver registers with package deviceplugin, or a pod has a claim. See docs/design/devices.md.
package dra

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/node/deviceplugin"
)

// Config is what a [Manager] needs.
type Config struct {
	Node string
	Dir  deviceplugin.Dir // has the checkpoint; empty: there is none, and no driver
	API  typedresource.ResourceV1Interface
	// Changed is told that a container which waits may be able to start. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Manager has the drivers and the claims of one machine. Its methods may be called concurrently, and only those with a
// context wait for a driver.
type Manager struct {
	cfg    Config
	loop   *follow.Loop // of tidy
	saving sync.Mutex   // held while the checkpoint is written; taken before mu

	mu sync.Mutex
	checkpoint
	unreadable error // of the checkpoint: what is prepared is not known, so nothing more is
}

// checkpoint is what outlasts the daemon.
type checkpoint struct {
	Drivers map[string]*driver   `json:"drivers"`
	Claims  map[types.UID]*claim `json:"claims"`
}

// NewManager returns a manager that knows nothing until [Manager.Load].
func NewManager(cfg Config) *Manager {
	m := &Manager{cfg: cfg, checkpoint: checkpoint{map[string]*driver{}, map[types.UID]*claim{}}}
	m.loop = follow.NewLoop(follow.Config{
		Apply: m.tidy, RetryMin: time.Second, RetryMax: time.Minute,
		Failed: func(err error, _ time.Duration) { cfg.Log.Warn("clean up after pods and DRA drivers", "err", err) },
	})
	return m
}

// Run unprepares the claims of pods that have ended, and cleans up after drivers, until ctx ends.
func (m *Manager) Run(ctx context.Context) { m.loop.Run(ctx) }

func (m *Manager) tidy(ctx context.Context, _ bool) error {
	return errors.Join(m.sweepDrivers(ctx), m.unprepareReleased(ctx, func(*claim) bool { return true }))
}

func (m *Manager) file() string { return filepath.Join(string(m.cfg.Dir), "claims.json") }

// Load reads what the last daemon has prepared, and releases it of the pods that are no longer here. Call it before any
// other method. A checkpoint that cannot be read is among [Manager.Faults].
func (m *Manager) Load(here func(types.UID) bool) {
	data, err := os.ReadFile(m.file())
	if m.cfg.Dir == "" || errors.Is(err, fs.ErrNotExist) {
		return
	}
	var saved struct { // as values, so that none is nil
		Drivers map[string]driver
		Claims  map[types.UID]claim
	}
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.unreadable = fmt.Errorf("the record of prepared ResourceClaims cannot be read: %w", err)
		return
	}
	for name := range saved.Drivers {
		m.Drivers[name] = &driver{left: time.Now(), recorded: true}
	}
	for uid, c := range saved.Claims {
		maps.DeleteFunc(c.Pods, func(pod types.UID, _ string) bool { return !here(pod) })
		c.saved, m.Claims[uid] = true, &c
	}
	m.loop.Changed(0)
}

func (m *Manager) save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	data, err := json.Marshal(m.checkpoint)
	m.mu.Unlock()
	if err == nil {
		err = durable.Replace(m.file(), data)
	}
	if err != nil {
		return fmt.Errorf("record the ResourceClaims of pods: %w", err)
	}
	return nil
}

// Faults are those of the drivers and of the checkpoint, in no order.
func (m *Manager) Faults() (all []deviceplugin.Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unreadable != nil {
		do := "delete the pods there that have ResourceClaims; then delete " + m.file() + ", and restart the machine"
		return []deviceplugin.Fault{{ID: "dra-drivers", What: m.unreadable.Error(), Do: do}}
	}
	for name, d := range m.Drivers {
		_, err := d.serving(name)
		if len(d.connected) == 0 && d.refused != nil {
			err = fmt.Errorf("the DRA driver %s could not register: %w", name, d.refused)
		}
		for _, c := range m.Claims {
			if err == nil {
				err = c.failed[name]
			}
		}
		if err != nil {
			all = append(all, deviceplugin.Fault{
				ID: "dra-driver/" + name, What: err.Error(),
				Do: "find the driver's pod there with `rookery get pods -A -o wide`, read its log, and delete it to restart it",
			})
		}
	}
	return all
}
