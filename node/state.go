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
// [podState.beginning] for when it is first written.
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

func (p podContext) statePath() string {
	return filepath.Join(p.a.mounts.PodDir(p.pod.UID), "state.json")
}

// load restores the state from its file. Without a whole file, as after a power loss, the engine's labels and the API's status
// have to do.
func (s *podState) load() {
	stored, data, err := readState(s.statePath())
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			s.warn("read pod state: going on by what the engine and the API know", "err", err)
		}
		return
	}
	s.setup.attempt, s.setup.bounds, s.reports.saved = stored.Sandbox, stored.Bounds, data
	s.admission.admitted, s.admission.devices, s.admission.options = stored.Admitted, stored.Devices, stored.Options
	s.activity.noted = stored.Active
	maps.Copy(s.ran, stored.Images)
	for name, m := range stored.Containers {
		if m != nil {
			s.memory[name] = m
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

// save writes the state file if its content has changed, and reports whether the file is current.
func (s *podState) save() bool {
	data, err := json.Marshal(state{
		Sandbox: s.setup.attempt, Bounds: s.setup.bounds, Containers: s.memory, Admitted: s.admission.admitted,
		Devices: s.admission.devices, Options: s.admission.options, Active: s.activity.noted, Images: s.ran,
	})
	leaving := s.ending.halt.Remove || s.ending.halt.Discard // its directory is about to go
	if err == nil && !bytes.Equal(data, s.reports.saved) && !leaving && !s.beginning() {
		path := s.statePath()
		if s.w.await(func() { err = writeState(path, data) }); err == nil {
			s.reports.saved = data
		}
	}
	if err != nil {
		s.warn("write pod state", "err", err)
	}
	return err == nil
}

// writeState leaves the old file or the new one, also after a power loss.
func writeState(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return renameio.WriteFile(path, data, 0o600, renameio.WithTempDir(filepath.Dir(path)))
}

// beginning reports whether the pod is on its way to its first container, so that the next daemon could as well start over.
func (s *podState) beginning() bool {
	return !s.memory.anyCreated() && s.reports.saved == nil && len(s.tasks) > 0 && len(s.admission.devices) == 0 &&
		s.pod.Spec.ActiveDeadlineSeconds == nil
}
