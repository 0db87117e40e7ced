package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/deviceplugin"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// A creator makes the blocking calls that create and start one attempt of a container. See [containerStart] for their order.
type creator struct {
	podContext
	sandbox   *runtime.Sandbox // as it was when the start began
	container *v1.Container
	attempt   int

	// The results of earlier phases:
	devices  deviceplugin.Edits
	image    runtime.Image
	mounted  map[string]string // the paths of image volumes, by volume name
	spec     runtime.ContainerSpec
	deadline startDeadline // of creating and starting together
	id       string
}

func (c creator) allocateDevices(ctx context.Context) (deviceplugin.Edits, error) {
	return c.a.plugins.edits(ctx, c.pod, c.container, c.sandbox.ID)
}

func (c creator) preStart(ctx context.Context) error {
	return c.a.plugins.PreStart(ctx, c.pod, c.container)
}

func (c creator) awaitLayer(ctx context.Context) error {
	return c.a.layers.Await(ctx, c.pod, c.options, c.container.Name)
}

// surroundings are the parts of a pod's state that go into a container's spec. They may change during a long pull.
type surroundings struct {
	sandbox *runtime.Sandbox // nil: it is gone
	podIPs  []string
	devices []string
	check   *podoptions.Healthcheck
}

// translate makes the container's spec from the pod's.
func (c creator) translate(ctx context.Context, in surroundings) (runtime.ContainerSpec, error) {
	name, objects, info := c.container.Name, c.a.objects.forPod(ctx, c.pod.UID).current(), c.info(in.podIPs)
	info.EnvFile = func(ref *v1.FileKeySelector) (string, error) { return c.a.mounts.EnvFile(c.pod, ref) }
	info.DeviceEnv = c.devices.Env
	env, err := spec.Env(c.pod, c.container, info, objects)
	if err != nil {
		return runtime.ContainerSpec{}, err
	}
	mounting := c.a.plugins.dir.Redirect(c.pod)
	mountsFor := mounts.For{Options: c.options, Attempt: c.attempt, Env: env, Images: c.mounted}
	if spec.OwnUsers(c.pod) && in.sandbox != nil {
		mountsFor.Users = fmt.Sprintf("/proc/%d/ns/user", in.sandbox.PID)
	}
	mounts, err := c.a.mounts.Mounts(mounting, spec.Find(mounting, name), mountsFor)
	if err != nil {
		return runtime.ContainerSpec{}, err
	}
	target, err := c.target(in.sandbox)
	if err != nil {
		return runtime.ContainerSpec{}, err
	}
	out, err := spec.Container(c.pod, c.container, spec.Input{
		Devices: in.devices, ProcessesOf: target, Attempt: c.attempt, Info: info, Image: c.image, Mounts: mounts,
		MemoryCapacity: c.a.node.memory(), SeccompDir: "/var/lib/kubelet/seccomp", Host: c.a.cfg.Host,
		Journaled: c.a.mounts.Journaled(c.pod.UID),
	}, objects)
	if err != nil {
		return out, err
	}
	c.devices.Apply(&out)
	labelHealthcheck(&out, in.check, c.image)
	c.a.layers.Label(c.pod, &out)
	out.Image = c.a.images.Named(c.container.Image, c.image)
	if out.LogPath, err = c.a.cfg.Logs.Path(c.pod, name, c.attempt); err != nil {
		c.warn("log shippers will not find what a container prints", "container", name, "err", err)
	}
	return out, nil
}

// target returns the ID of the container whose processes an ephemeral container sees; empty: it sees all of the pod's, or none.
func (c creator) target(sandbox *runtime.Sandbox) (string, error) {
	e := spec.Ephemeral(c.pod, c.container.Name)
	if e == nil || e.TargetContainerName == "" || c.pod.Spec.HostPID || ptr.Deref(c.pod.Spec.ShareProcessNamespace, false) {
		return "", nil
	}
	actual := plan.Newest(sandbox, e.TargetContainerName)
	if actual == nil || actual.State != runtime.Running {
		return "", fmt.Errorf("target container %s is not running", e.TargetContainerName)
	}
	return actual.ID, nil
}

// errAlreadyStarted is returned for an attempt that an interrupted try has started after all.
var errAlreadyStarted = errors.New("the container has already started")

// create creates the container and returns its ID.
func (c creator) create(ctx context.Context) (string, error) {
	ctx, cancel := context.WithDeadline(ctx, c.deadline.at)
	defer cancel()
	id, err := c.a.cfg.Runtime.CreateContainer(ctx, c.sandbox.ID, c.spec)
	if errors.Is(err, runtime.ErrExists) { // a try was interrupted between creating and starting
		if err = c.removeLeftover(ctx); errors.Is(err, errAlreadyStarted) {
			return "", err
		} else if err == nil {
			id, err = c.a.cfg.Runtime.CreateContainer(ctx, c.sandbox.ID, c.spec)
		}
	}
	if err != nil {
		c.a.images.Forget(c.container.Image) // a missing image may be the cause
	}
	return id, c.a.plugins.failed(c.pod.UID, c.spec, err)
}

// removeLeftover removes the container with the name of this attempt, unless it has started.
func (c creator) removeLeftover(ctx context.Context) error {
	sandbox, err := c.a.cfg.Runtime.Inspect(ctx, c.sandbox.ID)
	if err != nil {
		return err
	}
	for _, have := range sandbox.Containers {
		if have.Name != c.spec.Name {
			continue
		}
		if have.State != runtime.Created || !have.Started.IsZero() {
			return errAlreadyStarted
		}
		c.reportLayer(c.a.layers.Hold(ctx, c.pod, c.options, []runtime.Container{have}, false))
		return c.a.cfg.Runtime.RemoveContainer(ctx, have.ID)
	}
	return nil
}

// start starts the container, with the writable layer of its last run if inherit is set. It returns the time at
// which the engine was asked.
func (c creator) start(ctx context.Context, inherit bool) (began time.Time, err error) {
	name := c.container.Name
	if err := c.a.cfg.Logs.Link(c.pod, name, c.id, c.spec.LogPath); err != nil {
		c.warn("link log", "container", name, "err", err)
	}
	call, cancel := context.WithDeadline(ctx, c.deadline.at)
	defer cancel()
	if inherit {
		c.reportLayer(c.a.layers.Inherit(call, c.pod, name, c.id, c.sandbox.Containers))
	}
	began = time.Now()
	err = c.a.plugins.failed(c.pod.UID, c.spec, c.a.cfg.Runtime.StartContainer(call, c.id))
	if err != nil && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) && c.a.cfg.Crashed != nil {
		c.a.cfg.Crashed(ctx, Crash{
			Pod: c.pod, ID: c.id, Name: name, Image: c.container.Image,
			ExitCode: 128, Reason: "StartError", Message: err.Error(), Stopped: time.Now(),
		})
	}
	return began, err
}

// prune removes the container's attempts but this one and the one before it, which `logs --previous` shows. It returns the
// IDs of all that it tried to remove.
func (c creator) prune(ctx context.Context) (ids []string, err error) {
	err = c.a.cfg.Logs.Keep(c.pod, c.container.Name, c.attempt-1)
	for _, old := range c.sandbox.Containers {
		name, attempt, ours := spec.ContainerIdentity(old)
		if !ours || name != c.container.Name || attempt >= c.attempt-1 || old.State == runtime.Running {
			continue
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		ids, err = append(ids, old.ID), errors.Join(err, c.a.cfg.Runtime.RemoveContainer(call, old.ID))
		cancel()
	}
	return ids, err
}
