package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/runtime"
)

// state is what the agent keeps of a pod on disk: DIR/UID/state.json. It changes
// when a container or the sandbox is made or ends, never while a pod just runs. See
// [worker.beginning] for when it is first written.
type state struct {
	Sandbox    int                     `json:"sandbox"`          // attempt
	Bounds     *runtime.Resources      `json:"bounds,omitempty"` // of the sandbox
	Containers map[string]*plan.Memory `json:"containers"`
	Admitted   bool                    `json:"admitted,omitempty"`
	Devices    map[string][]string     `json:"devices,omitempty"` // by container
	Options    string                  `json:"options,omitempty"` // see [admission]
	Active     *active                 `json:"active,omitempty"`
	Images     map[string]string       `json:"images,omitempty"` // ids by reference
}

func (w *worker) statePath() string {
	return filepath.Join(w.a.mounts.PodDir(w.uid), "state.json")
}

// load restores the memory. Without one, as after a loss of power that left no whole
// file, the engine's labels and the API's status have to do.
func (w *worker) load() {
	s, data, err := readState(w.statePath())
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			w.a.log.Warn("read pod state: going on by what the engine and the API know", "pod", w.uid, "err", err)
		}
		return
	}
	w.setup.attempt, w.setup.bounds, w.reports.saved = s.Sandbox, s.Bounds, data
	w.admission.admitted, w.admission.devices, w.activity.noted = s.Admitted, s.Devices, s.Active
	w.admission.options = s.Options
	maps.Copy(w.ran, s.Images)
	for name, m := range s.Containers {
		if m != nil {
			w.memory[name] = m
		}
	}
}

// readState is all of the file, or an error: a part of it is never taken for the whole.
func readState(path string) (state, []byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return state{}, nil, err
	}
	var s state
	if err := json.Unmarshal(data, &s); err != nil {
		return state{}, nil, fmt.Errorf("%s is not whole: %w", path, err)
	}
	if s.Containers == nil {
		return state{}, nil, fmt.Errorf("%s is incomplete: it names no containers", path)
	}
	return s, data, nil
}

// save writes the memory if it changed. Only the step calls it, and it holds no lock meanwhile.
// False: it is not on disk, which is logged.
func (w *worker) save() bool {
	w.mu.Lock()
	data, err := json.Marshal(state{
		Sandbox: w.setup.attempt, Bounds: w.setup.bounds, Containers: w.memory, Admitted: w.admission.admitted,
		Devices: w.admission.devices, Options: w.admission.options, Active: w.activity.noted, Images: w.ran,
	})
	skip := bytes.Equal(data, w.reports.saved) || w.ending.halt.Remove || w.ending.halt.Discard // its directory is about to go
	skip = skip || w.beginning()
	w.mu.Unlock()
	if err == nil && !skip {
		if err = os.MkdirAll(filepath.Dir(w.statePath()), 0o700); err == nil {
			err = renameio.WriteFile(w.statePath(), data, 0o600, renameio.WithTempDir(filepath.Dir(w.statePath()))) // the old or the new one, also after a loss of power
		}
		if err == nil {
			w.mu.Lock()
			w.reports.saved = data
			w.mu.Unlock()
		}
	}
	if err != nil {
		w.a.log.Warn("write pod state", "pod", w.name(), "err", err)
	}
	return err == nil
}

// beginning tells whether the pod is on its way to its first container, and the next daemon could as well begin anew.
// Called with mu.
func (w *worker) beginning() bool {
	for _, m := range w.memory {
		if m.Attempt >= 0 {
			return false
		}
	}
	return w.reports.saved == nil && len(w.busy) > 0 && len(w.admission.devices) == 0 && w.pod.Spec.ActiveDeadlineSeconds == nil
}
