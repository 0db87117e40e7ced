package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/deviceplugin"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// waiting is why a container does not run, with kubelet's reason for it.
type waiting struct {
	reason, message string
	retry           time.Duration
	cause           error  // nil: the reason says all
	image           string // the reference of an image that could not be pulled; if retry is 0, the pull backs off
}

// retryConfig is when a container is tried again whose spec or objects are at fault, as in kubelet.
const retryConfig = 10 * time.Second

// waitFor returns the wait of a container after an error that a change of its spec, objects or machine may fix.
func waitFor(reason string, err error) *waiting {
	return &waiting{reason: reason, message: err.Error(), retry: retryConfig, cause: err}
}

// A containerStart is the owner's side of the task that starts one attempt of a container. Its methods are the phases, in
// their order.
type containerStart struct {
	*task
	with creator // grows from phase to phase
}

func startContainer(t *task, action plan.Action) {
	s := t.state
	c := spec.Find(s.pod, action.Container)
	if c == nil || s.view.sandbox == nil {
		return
	}
	start := &containerStart{t, creator{podContext: s.podContext, sandbox: s.view.sandbox, container: c, attempt: action.Attempt}}
	start.replug()
}

// replug gives an unplugged sandbox its interface again.
func (c *containerStart) replug() {
	if !c.state.setup.unplugged {
		c.allocateDevices()
		return
	}
	sandboxTask{c.task, func(err error) {
		if err != nil {
			message := "set up the pod's network: " + err.Error()
			c.fail(&waiting{reason: "CreateContainerError", message: message, retry: retryConfig})
			return
		}
		c.allocateDevices()
	}}.attach()
}

func (c *containerStart) allocateDevices() {
	c.run(c.with.allocateDevices, func(edits deviceplugin.Edits, err error) {
		if c.with.devices = edits; c.hasDevices(err) {
			c.findImage()
		}
	})
}

func (c *containerStart) findImage() {
	finder, wanted := c.imageFinder(), c.with.container
	c.run(func(ctx context.Context) (runtime.Image, *waiting) {
		return finder.ensure(ctx, wanted.Image, wanted.ImagePullPolicy)
	},
		func(image runtime.Image, fault *waiting) {
			if fault != nil {
				c.fail(fault)
				return
			}
			c.with.image, c.state.ran[wanted.Image] = image, image.ID
			c.mountImages()
		})
}

func (c *containerStart) imageFinder() imageFinder {
	return imageFinder{
		podContext: c.with.podContext, container: c.key, ran: maps.Clone(c.state.ran), firstTry: c.state.memory[c.key].Tries == 0,
	}
}

func (c *containerStart) mountImages() {
	with, finder := c.with, c.imageFinder()
	c.run(func(ctx context.Context) (imageVolumes, *waiting) { return with.mountImages(ctx, finder) },
		func(volumes imageVolumes, fault *waiting) {
			maps.Copy(c.state.ran, volumes.ids)
			if c.with.mounted = volumes.paths; fault != nil {
				c.fail(fault)
				return
			}
			c.seedVolumes()
		})
}

func (c *containerStart) seedVolumes() {
	c.try(c.with.seedVolumes, func(err error) {
		if err != nil {
			c.failAndInspect(waitFor("CreateContainerError", err))
			return
		}
		c.preStart()
	})
}

func (c *containerStart) preStart() {
	c.try(c.with.preStart, func(err error) {
		if c.hasDevices(err) {
			c.awaitLayer()
		}
	})
}

// hasDevices takes the result of a call to the device plugins, and reports whether the start goes on.
func (c *containerStart) hasDevices(err error) bool {
	s := c.state
	if err == nil {
		if slices.Contains(s.memory.awaitingDevices(), c.key) {
			s.memory[c.key].Waiting = nil
			delete(s.obstacles, c.key)
		}
		return true
	}
	if !c.canceled() {
		s.a.plugins.watch.loop.Within(checkNode)
		s.warnOnce(waitingForDevice+c.key, waitingForDevice, "Container %s waits: %v", c.key, err)
	}
	c.fail(waitFor(waitingForDevice, err))
	return false
}

func (c *containerStart) awaitLayer() {
	c.try(c.with.awaitLayer, func(err error) {
		c.state.reportLayer(err)
		c.translate()
	})
}

func (c *containerStart) translate() {
	s := c.state
	translated := func(wanted runtime.ContainerSpec, err error) {
		if err != nil {
			c.failAndInspect(waitFor("CreateContainerConfigError", err))
			return
		}
		c.with.spec = wanted
		c.create()
	}
	if err := s.admission.checkOptions(c.with.podContext); err != nil {
		translated(runtime.ContainerSpec{}, err)
		return
	}
	with, in := c.with, surroundings{
		sandbox: s.view.sandbox, podIPs: s.setup.podIPs, devices: s.admission.devices[c.key],
		check: s.memory[c.key].Options.Healthcheck,
	}
	c.run(func(ctx context.Context) (runtime.ContainerSpec, error) { return with.translate(ctx, in) }, translated)
}

func (c *containerStart) create() {
	s := c.state
	c.with.deadline = s.setup.timeout.deadline()
	c.run(c.with.create, func(id string, err error) {
		s.setup.timeout.note(c.with.deadline)
		switch {
		case errors.Is(err, errAlreadyStarted): // it is adopted, not started twice
			c.noteAttempt()
			s.view.markDirty()
		case err != nil:
			s.doubtMachine()
			c.failAndInspect(waitFor("CreateContainerError", err))
		default:
			c.with.id = id
			c.noteCreated()
			c.start()
		}
	})
}

// noteAttempt records the new attempt, which exists now.
func (c *containerStart) noteAttempt() {
	s, m := c.state, c.state.memory[c.key]
	before := m.Ended
	if old := plan.Newest(c.with.sandbox, c.key); before == nil && old != nil && old.State == runtime.Exited && !m.Fresh {
		before = s.terminated(c.key, old)
	}
	m.Restarted(c.with.attempt, before)
	m.RunsWith(c.with.container, new(c.with.spec.Resources))
	delete(s.obstacles, c.key)
	delete(s.notices, backoffEvent+c.key)
	delete(s.notices, waitingForDevice+c.key)
}

func (c *containerStart) noteCreated() {
	s, wanted := c.state, c.with.spec
	c.noteAttempt()
	s.attempts.of(c.with.id).ours = true
	s.images[c.key] = new(c.with.image)
	s.view.add(runtime.Container{
		ID: c.with.id, Name: wanted.Name, Labels: wanted.Labels, Image: wanted.Image, ImageID: c.with.image.ID,
		State: runtime.Created, Created: time.Now(),
	})
	s.containerEvent(c.key, v1.EventTypeNormal, "Created", "Container created")
}

func (c *containerStart) start() {
	s := c.state
	keeps := s.a.layers.Keeps(c.with.pod, c.with.options, c.key)
	if keeps && s.memory[c.key].Torn(time.Now()) {
		s.reportLayer(errTorn)
		keeps = false
	}
	with := c.with
	c.run(func(ctx context.Context) (time.Time, error) { return with.start(ctx, keeps) }, func(began time.Time, err error) {
		s.setup.timeout.note(with.deadline)
		if err != nil {
			c.startFailed(err)
			return
		}
		s.view.started(with.id, began)
		s.setup.doubted = false
		s.containerEvent(c.key, v1.EventTypeNormal, "Started", "Container started")
		c.prune()
	})
}

func (c *containerStart) startFailed(err error) {
	s, m := c.state, c.state.memory[c.key]
	fault := &waiting{reason: plan.StartFailed, message: err.Error(), cause: err}
	switch {
	case c.canceled():
		s.view.markDirty()
		return
	case errors.Is(err, context.DeadlineExceeded): // it may start yet, so this attempt has not ended until the engine says so
		s.noteLate(err)
		fault.retry = retryEngine
	default:
		s.doubtMachine()
		now := metav1.Now()
		m.Ended = &v1.ContainerStateTerminated{
			ExitCode: 128, Reason: "StartError", Message: err.Error(), StartedAt: now, FinishedAt: now,
			ContainerID: "podman://" + c.with.id,
		}
		if errors.Is(err, runtime.ErrUnavailable) {
			m.Interrupt()
		}
	}
	c.failAndInspect(fault)
}

func (c *containerStart) prune() {
	c.run(c.with.prune, func(ids []string, err error) {
		if err != nil {
			c.state.warn("remove old attempts", "container", c.key, "err", err)
		}
		for _, id := range ids {
			c.state.view.remove(id)
			delete(c.state.attempts, id)
		}
		c.postStart()
	})
}

// postStart runs the hook of the container's spec. If that fails the container is stopped, as in kubelet.
func (c *containerStart) postStart() {
	lifecycle := c.with.container.Lifecycle
	if lifecycle == nil || lifecycle.PostStart == nil {
		c.postStartOptions()
		return
	}
	hooks := c.state.hooks(c.with.container, c.with.id)
	c.try(func(ctx context.Context) error { return hooks.handle(ctx, lifecycle.PostStart) }, func(err error) {
		if c.hookFailed(err) {
			c.state.attempts.of(c.with.id).unhealthy = "FailedPostStartHook"
		}
		c.postStartOptions()
	})
}

// postStartOptions runs the hooks of the container's options. If one fails the container keeps running and counts as
// unhealthy, as in Docker Compose.
func (c *containerStart) postStartOptions() {
	m, hooks := c.state.memory[c.key], c.state.hooks(c.with.container, c.with.id)
	list := m.Options.PostStart
	if len(list) == 0 {
		return
	}
	c.run(func(ctx context.Context) (podoptions.HookResult, error) { return hooks.runAll(ctx, list) },
		func(result podoptions.HookResult, err error) {
			if !c.canceled() {
				m.PostStart = result
				c.hookFailed(err)
			}
		})
}

// hookFailed reports whether a postStart hook has failed, and records that.
func (c *containerStart) hookFailed(err error) bool {
	if err == nil || c.canceled() {
		return false
	}
	c.state.containerEvent(c.key, v1.EventTypeWarning, "FailedPostStartHook", "PostStartHook failed: %v", err)
	return true
}

// failAndInspect is [containerStart.fail] that also records an event, and has the next step inspect the sandbox.
func (c *containerStart) failAndInspect(fault *waiting) {
	c.state.containerEvent(c.key, v1.EventTypeWarning, "Failed", "Error: %v", fault.cause)
	c.state.view.markDirty()
	c.fail(fault)
}

// fail ends the start, and records why the container waits and until when.
func (c *containerStart) fail(fault *waiting) {
	if c.canceled() {
		return
	}
	s, m, retry := c.state, c.state.memory[c.key], fault.retry
	if fault.reason != plan.StartFailed || m.Ended == nil { // otherwise the status shows the failure as the container's end
		s.obstacles.fail(c.key, fault.reason, fault.message, c.Since, fault.patience())
	}
	if fault.image != "" {
		retry = cmp.Or(retry, backoff.Delay(m.Tries, firstPullRetry, lastPullRetry))
		w, name := s.w, c.key
		time.AfterFunc(showErrImagePull, func() { w.send(func(s *podState) { s.backOffPull(name, fault) }) })
	}
	m.Waiting, m.Retry = &v1.ContainerStateWaiting{Reason: fault.reason, Message: fault.message}, time.Now().Add(retry)
	if fault.reason != waitingForDevice { // its image has not been tried
		m.Tries++
	}
	s.warn("start container", "container", c.key, "reason", fault.reason, "err", fault.message)
}

// backOffPull replaces the reason ErrImagePull by ImagePullBackOff, if the container still waits after that failure.
func (s *podState) backOffPull(name string, fault *waiting) {
	m := s.memory[name]
	if s.w.closed() || m.Waiting == nil || m.Waiting.Reason != fault.reason || s.tasks[name] != nil {
		return
	}
	m.Waiting = &v1.ContainerStateWaiting{
		Reason:  "ImagePullBackOff",
		Message: fmt.Sprintf("Back-off pulling image %q: ErrImagePull: %s", fault.image, fault.message),
	}
	s.containerEvent(name, v1.EventTypeNormal, "BackOff", "Back-off pulling image %q", fault.image)
	s.containerEvent(name, v1.EventTypeWarning, "Failed", "Error: ImagePullBackOff")
	s.requestStep()
}
