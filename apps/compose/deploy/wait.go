package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// Wait says how long a verb that starts containers waits.
type Wait struct {
	// Healthy waits until they run and are healthy. Otherwise they only have to have started.
	Healthy bool
	// Timeout bounds the wait; 0: nothing does.
	Timeout time.Duration
	// Grace, if not nil, is the time in seconds that the containers which are replaced have to stop.
	Grace *int64
}

// starter waits for workloads to start, as Docker does, and says how that goes.
type starter struct {
	*Project
	Wait
	keys []key
	// services, if not nil, are the only ones of these workloads that start.
	services []string
	// alone lets them start without their dependencies on other workloads than these.
	alone bool
	// vanishes: the pod of a `run` is deleted when it has ended.
	vanishes bool
	// hopeless, if not nil, is asked now and then for an error that ends the wait.
	hopeless func(context.Context) error
	// before are the runs of containers and hooks that began before the verb.
	before map[string]bool

	began     time.Time
	templates map[key]v1.PodTemplateSpec
	said      map[string]bool
	// silent is since when the cluster has said nothing of a step: the start of a container, or a workload's next pod.
	silent map[string]time.Time
	// retried has the generation of each held workload from before it was to be checked again.
	retried map[key]int64
	// askedAt is when hopeless was last called.
	askedAt time.Time
	pending []string
	// unproven: a container without a health check has just started. proven: it has had its time of [proof].
	unproven, proven bool
}

// proof is how long a container without a health check has to run to count as healthy. Docker Compose looks that late.
const proof = 500 * time.Millisecond

func (p *Project) starter(before *snapshot, keys []key, wait Wait) *starter {
	t := &starter{
		Project: p, Wait: wait, keys: keys, before: map[string]bool{},
		templates: map[key]v1.PodTemplateSpec{}, said: map[string]bool{}, silent: map[string]time.Time{},
		retried: map[key]int64{},
	}
	for _, c := range before.containers(nil) {
		t.before[c.run] = true
		if hook := c.hookFailure(); hook != nil {
			t.before[hook.end.ContainerID] = true
		}
	}
	return t
}

func (t *starter) run(ctx context.Context) error {
	if t.client.DryRun || len(t.keys) == 0 {
		return nil
	}
	t.began = time.Now()
	t.askedAt = t.began
	late := errors.New("the time is over")
	if t.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, t.Timeout, late)
		defer cancel()
	}
	step := func(s *snapshot) (bool, error) { return t.step(ctx, s) }
	err := t.until(ctx, step)
	if err == nil && t.unproven {
		t.proven = backoff.Sleep(ctx, proof)
		err = t.until(ctx, step)
	}
	if err != nil && errors.Is(context.Cause(ctx), late) {
		return fmt.Errorf("application not healthy after %s: still waiting for %s", t.Timeout, strings.Join(t.pending, ", "))
	}
	return err
}

func (t *starter) step(ctx context.Context, s *snapshot) (done bool, _ error) {
	if t.hopeless != nil && time.Since(t.askedAt) > tellAfter {
		t.askedAt = time.Now()
		if err := t.hopeless(ctx); err != nil {
			return false, err
		}
	}
	t.pending = nil
	for _, k := range t.keys {
		w := s.workload(k)
		if w == nil && k.kind == kindPod && t.vanishes {
			continue
		}
		if err := t.checkCourse(k, w); err != nil {
			return false, err
		}
		if err := t.checkDependencies(ctx, s, w); err != nil {
			return false, err
		}
		if err := t.checkWorkload(ctx, s, w); err != nil {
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

func (t *starter) checkWorkload(ctx context.Context, s *snapshot, w *workload) error {
	wanted := int(w.view.Wanted)
	inSteps := w.Annotations[rollout.UpdateAnnotation] != "" && slices.ContainsFunc(w.pods, func(pod *v1.Pod) bool {
		return pod.DeletionTimestamp == nil && !slices.Contains(w.current, pod)
	})
	if inSteps {
		wanted = min(wanted, 1) // its steps may take hours, or wait for a person
		t.note(servicePath(w.Services[0].Service), "is updated step by step: follow that with `rookery -n %s rollout watch %s`",
			t.Namespace, w.key())
	}
	pending := len(t.pending)
	if w.kind == kindDeployment && !inSteps && len(filter(replica.Of(w.pods), func(r replica.Replica) bool { return !r.Outgoing })) > wanted {
		t.pending = append(t.pending, "the replicas that "+w.Services[0].Service+" has too many")
		return nil
	}
	for _, c := range filter(w.currentContainers(), t.starts) {
		reached, err := t.checkContainer(w, c)
		if err != nil {
			return err
		}
		if !reached {
			t.pending = append(t.pending, c.Name)
		}
	}
	name := w.firstName()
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
	if missing := filter(w.containers(), func(c Container) bool { return c.pod == nil }); len(missing) > 0 {
		name = missing[0].Name
	}
	t.pending = append(t.pending, name)
	step := fmt.Sprint(w.key(), len(w.current))
	switch {
	case w.view.Held().Reason != "":
		start, err := t.holdOf(ctx, s, w)
		return cmp.Or(err, t.await(step, name, start))
	case len(w.pods) > len(w.current) && len(w.current) < wanted: // else only its controller's word is missing
		return t.await(step, name, updateOf(w))
	}
	return t.await(step, name, creationOf(s, w))
}

func (t *starter) starts(c Container) bool {
	return t.services == nil || slices.Contains(t.services, c.Service)
}

func (t *starter) checkContainer(w *workload, c Container) (reached bool, _ error) {
	if hook := c.hookFailure(); hook != nil && !t.before[hook.end.ContainerID] {
		return false, hook
	}
	if c.order.Stops() && !c.OneOff {
		return false, fmt.Errorf("container %s was stopped while it started", c.Name)
	}
	if c.State == Created || c.pending {
		return t.checkUnstarted(w, c)
	}
	if message := health.StartError(c.pod, c.Container); message != "" && (c.final || !t.before[c.run]) {
		if message = fmt.Sprintf("container %s cannot start: %s", c.Name, message); c.OneOff {
			return false, exitFor(podoptions.NotStarted(message))
		}
		return false, errors.New(message)
	}
	if c.State == Running && !ptr.Deref(statusOf(c.pod, c.Container).Started, true) {
		return false, nil // its hooks run
	}
	if err := podoptions.ReportOf(c.pod, c.Container).PostStart.Err(); err != nil && !t.before[c.run] {
		return false, fmt.Errorf("%s %w", c.Service, err)
	}
	if t.before[c.run] && c.State == Running {
		t.sayOnce(c, "Running")
	} else if !t.before[c.run] && !t.said[c.Name+"Running"] {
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
	case c.State == Running && c.Health == "" && !t.before[c.run] && !t.proven:
		t.unproven = true
		return true, nil
	case c.State == Running && (c.Health == "" || c.Health == healthy):
		t.sayOnce(c, "Healthy")
		return true, nil
	case c.State == Restarting && c.failure() == nil:
		return false, t.await(string(c.pod.UID)+c.Container, c.Name, health.Start{Why: fmt.Sprintf("it exits with code %d, and is restarted", c.ExitCode)})
	}
	t.sayOnce(c, "Waiting")
	return false, c.failure()
}

// checkUnstarted gives a container up when the cluster does. One without a peer is only warned of if another replica runs.
func (t *starter) checkUnstarted(w *workload, c Container) (reached bool, _ error) {
	start := startOf(c.pod, c.Container)
	err := t.await(string(c.pod.UID)+c.Container, c.Name, start)
	if !start.Unplaced || t.Healthy || len(w.current) < int(w.view.Wanted) {
		return false, err
	}
	all := w.currentContainers()
	switch {
	case slices.ContainsFunc(all, func(c Container) bool { return c.State == Running }) && (err != nil || health.Silenced(c.pod)):
		t.warn(servicePath(c.Service), "%s waits, and the other replicas run: %s", c.Name, start.Why)
		return true, nil
	case slices.ContainsFunc(all, func(c Container) bool { return c.State == Created && !startOf(c.pod, c.Container).Unplaced }):
		return false, nil // that one may yet run
	}
	return false, err
}

// The values of [Container.Health] that end a wait.
const (
	healthy   = "healthy"
	unhealthy = "unhealthy"
)

// failure is why a container will not become healthy; nil if it still may.
func (c Container) failure() error {
	switch {
	case c.final, c.State == Restarting && (health.Patience{}).OfContainer(c.pod, statusOf(c.pod, c.Container)).Grade == health.Failed:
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

// await says what a container waits for. It fails when the cluster says that it is stuck, or says nothing of this step
// for too long.
func (t *starter) await(step, name string, start health.Start) error {
	if start.Outlook != health.Unreported {
		delete(t.silent, step)
	} else if t.silent[step].IsZero() {
		t.silent[step] = time.Now()
	}
	if start.Outlook == health.Stuck || start.Outlook == health.Unreported && time.Since(t.silent[step]) > silence {
		why := cmp.Or(start.Why, fmt.Sprintf("no reason is reported: see `rookery -n %s events`", t.Namespace))
		return fmt.Errorf("container %s does not start: %s (the cluster keeps retrying)", name, why)
	}
	if start.Why != "" && time.Since(t.began) > tellAfter {
		status := "Waiting: " + start.Why
		if object, ok := strings.CutPrefix(start.Why, "waits for "); ok {
			status = "Waiting for " + object
		}
		t.sayOnce(Container{Name: name}, status)
	}
	return nil
}
