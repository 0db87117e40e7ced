package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/runtime"
	inmemory "github.com/rundigitalplatform/rookery/runtime/memory"
	"github.com/rundigitalplatform/rookery/runtime/podman"
)

// startDelay is what Podman takes to start a sandbox or a container on a small board.
const startDelay = 250 * time.Millisecond

// engine is the engine in memory, with a control group for each sandbox.
type engine struct {
	*inmemory.Machine
	machine *Machine
	slower  atomic.Int64 // what a start takes beyond startDelay

	groups  sync.Map // of containers, by their names
	joined  sync.Map // the ID of the sandbox whose network each has, by its own
	running sync.Map // has each [Container] as a key
}

func newEngine(m *Machine) *engine {
	e := &engine{machine: m}
	cfg := inmemory.Config{Run: e.run, StartDelay: startDelay}
	for name := range m.cfg.Programs {
		cfg.Images = append(cfg.Images, runtime.Image{Names: []string{name}, Size: 1 << 20})
	}
	e.Machine = inmemory.New(cfg)
	return e
}

// SetStartDelay makes the start of each container take so much longer.
func (m *Machine) SetStartDelay(d time.Duration) { m.engine.slower.Store(int64(d)) }

// SetEngineAvailable has Podman fail all calls, or answer again. Containers run on.
func (m *Machine) SetEngineAvailable(available bool) { m.engine.SetAvailable(available) }

func (e *engine) group(sandbox string) group {
	return group(filepath.Join(e.machine.cfg.Dir, "cgroup", sandbox))
}

// kill ends the containers and the sandbox of a group, as a signal does. It works while the engine does not answer.
func (e *engine) kill(g group) (left int) {
	for _, value := range e.groups.Range {
		if c := value.(*member); c.group == g && e.Kill(c.id, killed, false) == nil {
			left++
		}
	}
	_ = e.KillSandbox(filepath.Base(string(g))) // it may have ended
	return left
}

// member is a container in its group.
type member struct {
	id    string
	group group
	// Network is the ID of the sandbox whose network it has.
	Network string
	paused  atomic.Bool // by the engine, in a group of its own below that one
}

// group is a directory with the files of a control group that freezing needs, so that the real code can write them.
type group string

func (g group) file(name string) string { return filepath.Join(string(g), name) }

func (g group) create() error {
	return errors.Join(os.MkdirAll(string(g), 0o700), os.WriteFile(g.file("cgroup.freeze"), []byte("0"), 0o600),
		os.WriteFile(g.file("cgroup.events"), []byte("frozen 1\n"), 0o600)) // a freeze takes no time
}

// set writes a file of the group, unless the group is gone.
func (g group) set(name, value string) error {
	if err := os.WriteFile(g.file(name), []byte(value), 0o600); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (g group) has(name, value string) bool {
	text, err := os.ReadFile(g.file(name))
	return err == nil && string(text) == value
}

func (g group) frozen() bool { return g.has("cgroup.freeze", "1") }

// runtimeOf implements peer.Controls.
type runtimeOf struct {
	runtime.Runtime
	engine  *engine
	process *Process
}

func newRuntime(e *engine, p *Process) runtimeOf { return runtimeOf{e.Runtime("rookery"), e, p} }

func (r runtimeOf) Info(ctx context.Context) (runtime.Info, error) {
	info, err := r.Runtime.Info(ctx)
	info.StoreDir = r.engine.machine.cfg.Dir
	return info, err
}

func (r runtimeOf) RunSandbox(ctx context.Context, spec runtime.SandboxSpec) (runtime.Sandbox, error) {
	s, err := call(r.process, func() (runtime.Sandbox, error) { return r.Runtime.RunSandbox(ctx, spec) })
	if err != nil {
		return s, err
	}
	r.engine.joined.Store(s.ID, cmp.Or(spec.NetworkOf, &s).ID)
	return s, r.engine.group(s.ID).create()
}

func (r runtimeOf) StopSandbox(ctx context.Context, id string) error {
	return r.process.do(func() error { return r.Runtime.StopSandbox(ctx, id) })
}

func (r runtimeOf) RemoveSandbox(ctx context.Context, id string) error {
	if err := r.process.do(func() error { return r.Runtime.RemoveSandbox(ctx, id) }); err != nil {
		return err
	}
	return os.RemoveAll(string(r.engine.group(id)))
}

func (r runtimeOf) CreateContainer(ctx context.Context, sandbox string, spec runtime.ContainerSpec) (string, error) {
	id, err := call(r.process, func() (string, error) { return r.Runtime.CreateContainer(ctx, sandbox, spec) })
	if err == nil {
		network, _ := r.engine.joined.LoadOrStore(sandbox, sandbox)
		r.engine.groups.Store(spec.Name, &member{id: id, group: r.engine.group(sandbox), Network: network.(string)})
	}
	return id, err
}

func (r runtimeOf) StartContainer(ctx context.Context, id string) error {
	if !backoff.Sleep(ctx, time.Duration(r.engine.slower.Load())) {
		return ctx.Err()
	}
	return r.process.do(func() error { return r.Runtime.StartContainer(ctx, id) })
}

func (r runtimeOf) StopContainer(ctx context.Context, id string, grace time.Duration) error {
	return r.process.do(func() error { return r.Runtime.StopContainer(ctx, id, grace) })
}

func (r runtimeOf) PauseContainer(ctx context.Context, id string, paused bool) error {
	return r.process.do(func() error {
		if err := r.Runtime.PauseContainer(ctx, id, paused); err != nil {
			return err
		}
		for _, value := range r.engine.groups.Range {
			if c := value.(*member); c.id == id {
				c.paused.Store(paused)
			}
		}
		return nil
	})
}

func (r runtimeOf) RemoveContainer(ctx context.Context, id string) error {
	return r.process.do(func() error { return r.Runtime.RemoveContainer(ctx, id) })
}

func (r runtimeOf) Group(s *runtime.Sandbox) (string, error) {
	if !s.Running {
		return "", fmt.Errorf("sandbox %s does not run: %w", s.Name, runtime.ErrNotFound)
	}
	return string(r.engine.group(s.ID)), nil
}

func (r runtimeOf) Freezer(s *runtime.Sandbox) (podman.Freezer, error) {
	dir, err := r.Group(s)
	return podman.Freezer(group(dir).file("cgroup.freeze")), err
}

func (runtimeOf) ProfileErr() error { return nil }

// Content finds nothing to give away: every machine has all images, and there is no registry.
func (runtimeOf) Content(context.Context, string) (runtime.ImageContent, error) {
	return runtime.ImageContent{}, runtime.ErrNotFound
}

func (runtimeOf) OpenLayer(context.Context, string, int64) (io.ReadCloser, error) {
	return nil, runtime.ErrNotFound
}

func (runtimeOf) Resolve(context.Context, string, *runtime.RegistryAuth) (string, error) {
	return "", runtime.ErrUnreachable
}
