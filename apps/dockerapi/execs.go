package dockerapi

import (
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	docker "github.com/moby/moby/api/types/container"

	"github.com/rundigitalplatform/rookery/api/execwire"
)

const (
	// keepExec is how long an exec that does not run is remembered, as in Docker.
	keepExec = 5 * time.Minute
	// maxIdleExecs bounds those of one caller. The oldest is forgotten first.
	maxIdleExecs = 256
)

// execution is Docker's exec: a command that is created by one request, and started by another.
type execution struct {
	id, owner, containerID string
	asked                  docker.ExecCreateRequest
	spec                   commandSpec

	mu       sync.Mutex
	started  bool
	running  *execwire.Client // nil before and after
	size     *[2]uint         // of its terminal: height and width
	exitCode *int
	idle     *time.Timer // forgets it
}

// execs are those of all callers, the oldest first.
type execs struct {
	mu  sync.Mutex
	all []*execution
}

func (x *execs) add(e *execution) {
	e.id, e.idle = idOf(rand.Text()), time.AfterFunc(keepExec, func() { x.forget(e) })
	x.mu.Lock()
	idle := slices.DeleteFunc(slices.Clone(x.all), func(other *execution) bool {
		return other.owner != e.owner || other.inspect().Running
	})
	x.all = append(x.all, e)
	x.mu.Unlock()
	if len(idle) >= maxIdleExecs {
		x.forget(idle[0])
	}
}

func (x *execs) forget(e *execution) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e.idle.Stop()
	x.all = slices.DeleteFunc(x.all, func(other *execution) bool { return other == e })
}

func (x *execs) find(owner, id string) (*execution, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i := slices.IndexFunc(x.all, func(e *execution) bool { return e.id == id && e.owner == owner }); i >= 0 {
		return x.all[i], nil
	}
	return nil, fail(http.StatusNotFound, "No such exec instance: %.64s", id)
}

// begin tells whether this is the first start.
func (e *execution) begin() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.started {
		return false
	}
	e.started = true
	e.idle.Stop()
	return true
}

func (e *execution) end(code int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.running, e.exitCode = nil, &code
	e.idle.Reset(keepExec)
}

// resize notes the command or a size, whichever is not nil, and sets the size of the terminal once it has both.
func (e *execution) resize(running *execwire.Client, size *[2]uint) error {
	e.mu.Lock()
	if running != nil {
		e.running = running
	}
	if size != nil {
		e.size = size
	}
	running, size = e.running, e.size
	e.mu.Unlock()
	if running == nil || size == nil || !e.spec.tty {
		return nil
	}
	return running.Resize(execwire.Size{Height: uint16(size[0]), Width: uint16(size[1])})
}

func (e *execution) inspect() docker.ExecInspectResponse {
	e.mu.Lock()
	defer e.mu.Unlock()
	return docker.ExecInspectResponse{
		ID: e.id, ContainerID: e.containerID, Running: e.started && e.exitCode == nil, ExitCode: e.exitCode,
		OpenStdin: e.asked.AttachStdin, OpenStdout: e.asked.AttachStdout, OpenStderr: e.asked.AttachStderr,
		ProcessConfig: &docker.ExecProcessConfig{
			Tty: e.asked.Tty, User: e.asked.User, Entrypoint: e.asked.Cmd[0], Arguments: e.asked.Cmd[1:],
		},
	}
}
