package podman

import (
	"context"
	"path/filepath"
	"time"

	"github.com/containers/podman/v4/pkg/bindings/containers"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// oomWatch finds out whether the OOM killer has ended a container. Podman often does not know: conmon looks at the
// control group after it is gone.
type oomWatch interface {
	// killed is asked when the container has ended by SIGKILL, at that time.
	killed(end time.Time) bool
	// survived is called when another container of the pod has ended.
	survived()
	close()
}

// watchedOOM is the watch of one container.
type watchedOOM struct {
	oomWatch
	pod   string // the memory group above the container's
	began time.Time
}

// watch begins to watch a running container of a sandbox, unless it is watched. That it
// cannot be is no fault of the container's.
func (r *Runtime) watch(s runtime.Sandbox, id string) {
	groups, err := r.cgroups()
	if err != nil || groups.unenforced.Memory {
		return
	}
	r.mu.Lock()
	_, there := r.oom[id]
	r.mu.Unlock()
	if there {
		return
	}
	at, err := groups.ofSandbox(s)
	if err != nil {
		return
	}
	dir := groups.of(groups.mounts.memory, at.memory, id)
	w := watchedOOM{pod: filepath.Dir(dir), began: time.Now()}
	if groups.v2 {
		w.oomWatch, err = countOOM(dir)
	} else {
		w.oomWatch, err = watchOOM(dir)
	}
	if err != nil {
		if !gone(err) { // it has ended already, or has not begun
			r.log.Debug("out of memory will not be seen", "container", id, "err", err)
		}
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, there := r.oom[id]; there {
		w.close()
		return
	}
	r.oom[id] = w
}

// watchBeforeStart is watch for a container that has not run yet: a program can fill its memory, and be gone, before
// Podman answers a start. Version 1 needs the container's own group, which Podman makes without running the program.
func (r *Runtime) watchBeforeStart(ctx context.Context, s runtime.Sandbox, id string) error {
	groups, err := r.cgroups()
	if err != nil || groups.unenforced.Memory {
		return nil // there is nothing to watch
	}
	if !groups.v2 {
		if err := do(ctx, r.engine, func(ctx context.Context) error { return containers.ContainerInit(ctx, id, nil) }); err != nil {
			return err
		}
	}
	r.watch(s, id)
	return nil
}

// unwatch forgets the containers that drop tells, by their ids and by when their watches began.
func (r *Runtime) unwatch(drop func(id string, began time.Time) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, w := range r.oom {
		if drop(id, w.began) {
			w.close()
			delete(r.oom, id)
		}
	}
}

// outOfMemory completes what Podman says about an end: one by SIGKILL just after the
// kernel said that memory is out. It is called for each end, and for each once.
func (r *Runtime) outOfMemory(c *runtime.Container) bool {
	const killed = 128 + int(unix.SIGKILL)
	r.mu.Lock()
	w, watched := r.oom[c.ID]
	var others []oomWatch
	for id, other := range r.oom {
		if id != c.ID && other.pod == w.pod {
			others = append(others, other.oomWatch)
		}
	}
	r.mu.Unlock()
	for _, other := range others {
		other.survived()
	}
	return watched && c.ExitCode == killed && w.killed(c.Finished)
}
