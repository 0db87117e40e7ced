package podman

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/containers/podman/v4/pkg/bindings/containers"
	spec "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/runtime"
)

// CreateContainer implements runtime.Runtime. The image is tried by each of the
// names that it may have here, usually the first.
func (r *Runtime) CreateContainer(ctx context.Context, sandboxID string, c runtime.ContainerSpec) (string, error) {
	id, err := r.createContainer(ctx, sandboxID, c)
	if err != nil {
		return "", fmt.Errorf("create container %s: %w", c.Name, err)
	}
	return id, nil
}

func (r *Runtime) createContainer(ctx context.Context, sandboxID string, c runtime.ContainerSpec) (string, error) {
	in, err := r.home(ctx, sandboxID)
	if err != nil {
		return "", err
	}
	if err := r.identify(ctx, sandboxID, &c); err != nil {
		return "", err
	}
	if err := r.giveHome(ctx, sandboxID, &c); err != nil {
		return "", err
	}
	if err := r.shareMemory(ctx, in, &c); err != nil {
		return "", err
	}
	if err := errors.Join(resolveDevices(&c), r.this.fitUlimits(&c)); err != nil {
		return "", err
	}
	remove, err := writeSeccomp(&c)
	if err != nil {
		return "", err
	}
	defer remove()
	r.appArmor.confine(ctx, &c.Security)
	release, err := r.slot(ctx)
	if err != nil {
		return "", err
	}
	defer release()
	err = fmt.Errorf("image %q: %w", c.Image, runtime.ErrNotFound)
	for _, image := range r.names(c.Image) {
		generator, specErr := containerSpec(r.owner, in, image, c, r.machine())
		if specErr != nil {
			return "", specErr
		}
		if err := r.join(generator, in.sandbox); err != nil {
			return "", err
		}
		if in.sandbox.Labels[labelNetwork] != "" {
			if err := joinNetwork(generator, in.sandbox.Labels); err != nil {
				return "", err
			}
		}
		r.limitPids(generator, c.PidsLimit)
		var id string
		id, err = r.create(ctx, r.engineOf(in.handler), generator.Name, func(ctx context.Context) (string, error) {
			report, err := containers.CreateWithSpec(ctx, generator, nil)
			return report.ID, err
		})
		if err == nil {
			r.mu.Lock()
			r.fresh[id] = freshContainer{created: time.Now(), sandbox: in.sandbox, limited: c.MemoryLimit != 0}
			r.mu.Unlock()
			return id, nil
		}
		if !errors.Is(err, runtime.ErrNotFound) {
			break
		}
	}
	return "", err
}

// freshContainer is what the first start of a container has to know from its creation.
type freshContainer struct {
	created time.Time
	sandbox runtime.Sandbox
	limited bool // its memory is
}

// StartContainer implements runtime.Runtime.
func (r *Runtime) StartContainer(ctx context.Context, id string) error {
	release, err := r.slot(ctx)
	if err != nil {
		return fmt.Errorf("start container %s: %w", id, err)
	}
	defer release()
	r.mu.Lock()
	fresh := r.fresh[id]
	delete(r.fresh, id)
	r.mu.Unlock()
	if fresh.limited {
		if err := r.watchBeforeStart(ctx, fresh.sandbox, id); err != nil {
			return fmt.Errorf("start container %s: %w", id, err)
		}
	}
	if err := do(ctx, r.engine, func(ctx context.Context) error {
		return containers.Start(ctx, id, nil)
	}); err != nil {
		return fmt.Errorf("start container %s: %w", id, err)
	}
	r.watch(fresh.sandbox, id)
	return nil
}

// StopContainer implements runtime.Runtime.
func (r *Runtime) StopContainer(ctx context.Context, id string, grace time.Duration) error {
	r.orphans.watch() // one in this container would keep it from ending
	if r.terminate(ctx, id, grace) {
		grace = 0
	}
	// Podman kills what still runs, and knows of the end when it returns. It counts in seconds.
	seconds := uint(math.Ceil(max(0, grace.Seconds())))
	err := do(ctx, r.engine, func(ctx context.Context) error {
		return containers.Stop(ctx, id, new(containers.StopOptions).WithTimeout(seconds).WithIgnore(true))
	})
	if err != nil && !errors.Is(err, runtime.ErrNotFound) {
		return fmt.Errorf("stop container %s: %w", id, err)
	}
	return nil
}

// terminate sends the stop signal and waits until the container has ended or grace is over. Podman's own
// stop does the same, but lets nobody attach meanwhile, and from 5.5 no other container of the pod is
// stopped before it returns. False: the signal could not be sent, and all of grace is left.
func (r *Runtime) terminate(ctx context.Context, id string, grace time.Duration) bool {
	if grace <= 0 {
		return false
	}
	c, err := r.inspect(ctx, id)
	if err != nil || c.State == nil || !c.State.Running || c.State.Pid == 0 || c.Config == nil {
		return false
	}
	began := time.Now()
	if err := do(ctx, r.engine, func(ctx context.Context) error {
		return containers.Kill(ctx, id, new(containers.KillOptions).WithSignal(string(cmp.Or(c.Config.StopSignal, "SIGTERM"))))
	}); err != nil {
		return false
	}
	for time.Since(began) < grace && unix.Kill(c.State.Pid, 0) == nil {
		if !backoff.Sleep(ctx, min(time.Since(began)/10+time.Millisecond, lookForEnd)) {
			break
		}
	}
	return true
}

// lookForEnd is the longest pause between two looks at a container that stops, each of which costs a system call.
const lookForEnd = 20 * time.Millisecond

// UpdateContainer implements runtime.Runtime. Podman hands it to the OCI runtime,
// for which -1 is unbounded.
func (r *Runtime) UpdateContainer(ctx context.Context, id string, res runtime.Resources) error {
	quota, period, memory := int64(-1), uint64(defaultPeriod), int64(-1)
	if res.CPUQuota != 0 {
		quota, period = res.CPUQuota, cmp.Or(res.CPUPeriod, defaultPeriod)
	}
	if res.MemoryLimit != 0 {
		memory = res.MemoryLimit
	}
	limits := &spec.LinuxResources{
		CPU:    &spec.LinuxCPU{Quota: &quota, Period: &period},
		Memory: &spec.LinuxMemory{Limit: &memory, Swap: &memory},
	}
	if res.CPUShares != 0 {
		limits.CPU.Shares = &res.CPUShares
	}
	r.machine().dropUnenforced(limits)
	if err := do(ctx, r.engine, func(ctx context.Context) error { return update(ctx, id, limits) }); err != nil {
		return fmt.Errorf("update container %s: %w", id, err)
	}
	return nil
}

// RemoveContainer implements runtime.Runtime.
func (r *Runtime) RemoveContainer(ctx context.Context, id string) error {
	err := do(ctx, r.engine, func(ctx context.Context) error {
		_, err := containers.Remove(ctx, id, new(containers.RemoveOptions).WithForce(true).WithIgnore(true).WithVolumes(true).WithTimeout(0))
		return err
	})
	if err != nil && !errors.Is(err, runtime.ErrNotFound) {
		return fmt.Errorf("remove container %s: %w", id, err)
	}
	r.unwatch(func(have string, _ time.Time) bool { return have == id })
	return nil
}
