package deviceplugin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// checkpoint is outside the directories that plugins mount.
func (m *Manager) checkpoint() string { return filepath.Join(string(m.cfg.Dir), "devices.json") }

// Load reads what the last daemon has allocated to the pods that are still here. Call it before any other method. A
// checkpoint that cannot be read is among [Manager.Faults].
func (m *Manager) Load(here func(types.UID) bool) {
	if m.cfg.Dir == "" {
		return
	}
	var saved map[v1.ResourceName]resource
	data, err := os.ReadFile(m.checkpoint())
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.unreadable = fmt.Errorf("the record of which pods have which devices cannot be read: %w", err)
		return
	}
	for _, name := range m.cfg.Configured {
		delete(saved, name)
	}
	for name, r := range saved {
		maps.DeleteFunc(r.Pods, func(uid types.UID, h *holding) bool { return h == nil || !here(uid) })
		m.resources[name] = &resource{Pods: r.Pods, left: time.Now(), recorded: true}
	}
}

// save writes all allocations at once, so that the file never gives a device to two pods.
func (m *Manager) save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	data, err := json.Marshal(m.resources)
	m.mu.Unlock()
	if err == nil {
		err = durable.Replace(m.checkpoint(), data)
	}
	if err != nil {
		return fmt.Errorf("record the devices of pods: %w", err)
	}
	return nil
}
