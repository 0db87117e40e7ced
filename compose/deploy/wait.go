package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/objects/health"
	"github.com/rundigitalplatform/rookery/rollout"
)

// Wait says how long a verb that starts containers waits.
type Wait struct {
	// Healthy waits until they run and are healthy. Otherwise they only have to have started.
	Healthy bool
	// Timeout bounds the wait; 0: nothing does.
	Timeout time.Duration
	// Grace shortens the time, in seconds, that the containers which are replaced have to stop.
	Grace *int64
}

// starter waits for workloads to start, as Docker does, and says how that goes.
type starter struct {
	*Project
	Wait
	keys []key
	// alone lets them start without their dependencies on other workloads than these.
	alone bool
	// hopeless, if not nil, is asked now and then for an error that ends the wait.
	hopeless func(context.Context) error
	// before are the containers that ran before the verb, by their ID.
	before map[string]bool

	began     time.Time
	templates map[key]v1.PodTemplateSpec
	said      map[string]bool
	// blocked is since when each container has had an obstacle that may end the wait.
	blocked map[string]time.Time
	// events are the last warnings, as read at eventsAt.
	events   map[types.UID]v1.Event
	eventsAt time.Time
	pending  []string
}

func (p *Project) starter(before *snapshot, keys []key, wait Wait) *starter {
	t := &starter{
		Project: p, Wait: wait, keys: keys, before: map[string]bool{},
		templates: map[key]v1.PodTemplateSpec{}, said: map[string]bool{}, blocked: map[string]time.Time{},
	}
	for _, c := range before.containers(nil) {
		t.before[c.ID] = true
	}
	return t
}

func (t *starter) run(ctx context.Context) error {
	if t.client.DryRun || len(t.keys) == 0 {
		return nil
	}
	t.began = time.Now()
	t.eventsAt = t.began
	late := errors.New("the time is over")
	if t.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, t.Timeout, late)
		defer cancel()
	}
	err := t.until(ctx, func(s *snapshot) (bool, error) { return t.step(ctx, s) })
	if err != nil && errors.Is(context.Cause(ctx), late) {
		return fmt.Errorf("application not healthy after %s: still waiting for %s", t.Timeout, strings.Join(t.pending, ", "))
	}
	return err
}

func (t *starter) step(ctx context.Context, s *snapshot) (done bool, _ error) {
	if time.Since(t.eventsAt) > tellAfter {
		t.events, t.eventsAt = t.warnings(ctx), time.Now()
		if t.hopeless != nil {
			if err := t.hopeless(ctx); err != nil {
				return false, err
			}
		}
	}
	t.pending = nil
	for _, k := range t.keys {
		w := s.workload(k)
		if err := t.checkCourse(k, w); err != nil {
			return false, err
		}
		if err := errors.Join(t.hurry(ctx, w, t.Grace), t.checkDependencies(ctx, s, w)); err != nil {
			return false, err
		}
		if err := t.checkWorkload(s, w); err != nil {
			return false, err
		}
	}
	return len(t.pending) == 0, nil
}

// checkCourse fails if the workload is no longer what the verb has made it.
func (t *starter) checkCourse(k key, w *workload) error {
	if w == nil || w.stopped || w.DeletionTimestamp != nil {
		return fmt.Errorf("%s was stopped or removed while it started", k)
	}
	template, seen := t.templates[k]
	t.templates[k] = w.template
	if seen && w.kind != kindPod && !equality.Semantic.DeepEqual(template, w.template) {
		return fmt.Errorf("%s was rolled back or changed while it started: see `rookery -n %s describe %[1]s`", k, t.Namespace)
	}
	return nil
}

func (t *starter) checkWorkload(s *snapshot, w *workload) error {
	wanted := int(w.view.Wanted)
	if w.Annotations[rollout.UpdateAnnotation] != "" && slices.ContainsFunc(w.pods, func(pod *v1.Pod) bool {
		return pod.DeletionTimestamp == nil && !slices.Contains(w.current, pod)
	}) {
		wanted = min(wanted, 1) // its steps may take hours, or wait for a person
		t.note(servicePath(w.Services[0].Service), "is updated step by step: follow that with `rookery -n %s rollout watch %s`",
			t.Namespace, w.key())
	}
	pending := len(t.pending)
	for _, c := range w.currentContainers() {
		reached, err := t.checkContainer(w, c)
		if err != nil {
			return err
		}
		if !reached {
			t.pending = append(t.pending, c.Name)
		}
	}
	name := w.container(w.Services[0], 0).Name
	if w.kind == kindDaemonSet && w.view.Observed && w.view.Wanted == 0 {
		t.warn(servicePath(w.Services[0].Service), "runs nowhere, since no peer suits it: compare its deploy.placement "+
			"with `rookery get nodes --show-labels`")
	}
	switch {
	case w.kind == kindJob && t.Healthy && w.view.Failure != "":
		return notCompleted(w, w.Services[0].Service)
	case w.finished || w.view.Observed && len(w.current) >= wanted:
		return nil
	case w.view.Failure != "":
		return fmt.Errorf("%s does not start: %s", name, w.view.Failure)
	case len(t.pending) > pending: // those containers say more
		return nil
	}
	t.pending = append(t.pending, name)
	if len(w.pods) > len(w.current) {
		return t.endure(name, updateObstacle(w))
	}
	o := creationError(s, w, t.events)
	if pod := s.lostOf(w); pod != nil && o.text == "" && len(health.Claims(&pod.Spec)) > 0 { // Recreate waits until it is fenced
		o = obstacle{patience: placePatience, text: fmt.Sprintf("waits for %s, which is unreachable and may still use "+
			"its volume: see `rookery status`", pod.Spec.NodeName)}
	}
	return t.endure(name, o)
}

func (t *starter) checkContainer(w *workload, c Container) (reached bool, _ error) {
	if c.State == Created {
		o := obstacleOf(c.pod, c.Container)
		if o.text == "" {
			o = eventObstacle(c.pod, t.events[c.pod.UID])
		}
		if o.text == "" && time.Since(t.began) > fencePatience {
			o = volumeObstacle(c.pod)
		}
		if o.unplaced && !t.Healthy && w.runsInPart() && time.Since(t.began) > tellAfter {
			t.warn(servicePath(c.Service), "%s waits, and the other replicas run: %s", c.Name, o.text)
			return true, nil
		}
		return false, t.endure(c.Name, o)
	}
	if message := startError(c.pod, c.Container); message != "" && (c.final || !t.before[c.ID]) {
		if message = fmt.Sprintf("container %s cannot start: %s", c.Name, message); c.OneOff {
			return false, notStarted(message)
		}
		return false, errors.New(message)
	}
	if t.before[c.ID] && c.State == Running {
		t.sayOnce(c, "Running")
	} else if !t.before[c.ID] && !t.said[c.Name+"Running"] {
		t.sayOnce(c, "Started")
	}
	switch {
	case !t.Healthy:
		return true, nil
	case w.kind == kindJob:
		if w.finished {
			t.sayOnce(c, "Exited")
		}
		return w.finished, nil
	case c.State == Running && (c.Health == "" || c.Health == healthy):
		t.sayOnce(c, "Healthy")
		return true, nil
	case c.State == Restarting:
		return false, t.endure(c.Name, obstacle{text: fmt.Sprintf("it exits with code %d, and is restarted", c.ExitCode)})
	}
	t.sayOnce(c, "Waiting")
	return false, c.failure()
}

// runsInPart tells whether the workload has all its pods, and one of them runs.
func (w *workload) runsInPart() bool {
	return len(w.current) >= int(w.view.Wanted) &&
		slices.ContainsFunc(w.currentContainers(), func(c Container) bool { return c.State == Running })
}

// The values of [Container.Health] that end a wait.
const (
	healthy   = "healthy"
	unhealthy = "unhealthy"
)

// failure is why a container will not become healthy; nil if it still may.
func (c Container) failure() error {
	switch {
	case c.final:
		return fmt.Errorf("container %s exited (%d): see `rookery compose logs %s`", c.Name, c.ExitCode, c.Service)
	case c.Health == unhealthy && c.output != "":
		return fmt.Errorf("container %s is unhealthy: %s", c.Name, strings.TrimSpace(c.output))
	case c.Health == unhealthy:
		return fmt.Errorf("container %s is unhealthy", c.Name)
	}
	return nil
}

func (t *starter) sayOnce(c Container, status string) {
	if !t.said[c.Name+status] && !c.OneOff {
		t.said[c.Name+status] = true
		t.progress("Container", c.Name, status)
	}
}

// endure says what a container waits for, and fails when that has lasted too long.
func (t *starter) endure(name string, o obstacle) error {
	if o.patience == 0 {
		delete(t.blocked, name)
	} else if since, blocked := t.blocked[name]; !blocked {
		t.blocked[name] = time.Now()
	} else if time.Since(since) > o.patience {
		return fmt.Errorf("container %s does not start: %s (the cluster keeps retrying)", name, o.text)
	}
	if o.text != "" && time.Since(t.began) > tellAfter {
		status := "Waiting: " + o.text
		if object, ok := strings.CutPrefix(o.text, "waits for "); ok {
			status = "Waiting for " + object
		}
		t.sayOnce(Container{Name: name}, status)
	}
	return nil
}
