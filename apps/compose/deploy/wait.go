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

	"github.com/rundigitalplatform/rookery/api/container"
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
		t.before[c.Run] = true
		if hook := hookFailure(c); hook != nil {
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
	if w == nil || w.Stopped || w.DeletionTimestamp != nil {
		return fmt.Errorf("%s was stopped or removed while it started", k)
	}
	template, seen := t.templates[k]
	t.templates[k] = w.Template
	if seen && w.Kind != kindPod && !equality.Semantic.DeepEqual(template, w.Template) {
		return fmt.Errorf("%s was rolled back or changed while it started: see `rookery -n %s describe %[1]s`", k, t.Namespace)
	}
	return nil
}

func (t *starter) checkWorkload(ctx context.Context, s *snapshot, w *workload) error {
	wanted := int(w.View.Wanted)
	inSteps := w.Annotations[rollout.UpdateAnnotation] != "" && slices.ContainsFunc(w.Pods, func(pod *v1.Pod) bool {
		return pod.DeletionTimestamp == nil && !slices.Contains(w.Current, pod)
	})
	if inSteps {
		wanted = min(wanted, 1) // its steps may take hours, or wait for a person
		t.note(servicePath(w.Services[0].Service), "is updated step by step: follow that with `rookery -n %s rollout watch %s`",
			t.Namespace, w.key())
	}
	pending := len(t.pending)
	if w.Kind == kindDeployment && !inSteps && len(filter(replica.Of(w.Pods), func(r replica.Replica) bool { return !r.Outgoing })) > wanted {
		t.pending = append(t.pending, "the replicas that "+w.Services[0].Service+" has too many")
		return nil
	}
	for _, c := range filter(w.CurrentContainers(), t.starts) {
		reached, err := t.checkContainer(w, c)
		if err != nil {
			return err
		}
		if !reached {
			t.pending = append(t.pending, c.Name)
		}
	}
	name := w.FirstName()
	if w.Kind == kindDaemonSet && w.View.Observed && w.View.Wanted == 0 {
		t.warn(servicePath(w.Services[0].Service), "runs nowhere, since no peer suits it: compare its deploy.placement "+
			"with `rookery get nodes --show-labels`")
	}
	switch {
	case w.Kind == kindJob && t.Healthy && w.View.Failure != "":
		return notCompleted(w, w.Services[0].Service)
	case w.Finished || w.View.Observed && len(w.Current) >= wanted:
		return nil
	case w.View.Failure != "":
		return fmt.Errorf("%s does not start: %s", name, w.View.Failure)
	case len(t.pending) > pending: // those containers say more
		return nil
	}
	if missing := filter(w.Containers(), func(c container.Container) bool { return c.Pod == nil }); len(missing) > 0 {
		name = missing[0].Name
	}
	t.pending = append(t.pending, name)
	step := fmt.Sprint(w.key(), len(w.Current))
	switch {
	case w.View.Held().Reason != "":
		start, err := t.holdOf(ctx, s, w)
		return cmp.Or(err, t.await(step, name, start))
	case len(w.Pods) > len(w.Current) && len(w.Current) < wanted: // else only its controller's word is missing
		return t.await(step, name, updateOf(w))
	}
	return t.await(step, name, creationOf(s, w))
}

func (t *starter) starts(c container.Container) bool {
	return t.services == nil || slices.Contains(t.services, c.Service)
}

func (t *starter) checkContainer(w *workload, c container.Container) (reached bool, _ error) {
	if hook := hookFailure(c); hook != nil && !t.before[hook.end.ContainerID] {
		return false, hook
	}
	if c.Order.Stops() && !c.OneOff {
		return false, fmt.Errorf("container %s was stopped while it started", c.Name)
	}
	if isAwaited(c) || c.Pending {
		return t.checkUnstarted(w, c)
	}
	if message := health.StartError(c.Pod, c.Spec.Name); message != "" && (c.Final || !t.before[c.Run]) {
		if message = fmt.Sprintf("container %s cannot start: %s", c.Name, message); c.OneOff {
			return false, exitFor(podoptions.NotStarted(message))
		}
		return false, errors.New(message)
	}
	if c.State == container.Running && !ptr.Deref(c.Status.Started, true) {
		return false, nil // its hooks run
	}
	if err := podoptions.ReportOf(c.Pod, c.Spec.Name).PostStart.Err(); err != nil && !t.before[c.Run] {
		return false, fmt.Errorf("%s %w", c.Service, err)
	}
	if t.before[c.Run] && c.State == container.Running {
		t.sayOnce(c, "Running")
	} else if !t.before[c.Run] && !t.said[c.Name+"Running"] {
		t.sayOnce(c, "Started")
	}
	switch {
	case !t.Healthy:
		return true, nil
	case w.Kind == kindJob:
		if w.Finished {
			t.sayOnce(c, "Exited")
		}
		return w.Finished, nil
	case c.State == container.Running && c.Health == "" && !t.before[c.Run] && !t.proven:
		t.unproven = true
		return true, nil
	case c.State == container.Running && (c.Health == "" || c.Health == container.Healthy):
		t.sayOnce(c, "Healthy")
		return true, nil
	case c.State == container.Restarting && failure(c) == nil:
		return false, t.await(string(c.Pod.UID)+c.Spec.Name, c.Name, health.Start{Why: fmt.Sprintf("it exits with code %d, and is restarted", c.ExitCode)})
	}
	t.sayOnce(c, "Waiting")
	return false, failure(c)
}

// checkUnstarted gives a container up when the cluster does. One without a peer is only warned of if another replica runs.
func (t *starter) checkUnstarted(w *workload, c container.Container) (reached bool, _ error) {
	start := c.Start()
	err := t.await(string(c.Pod.UID)+c.Spec.Name, c.Name, start)
	if !start.Unplaced || t.Healthy || len(w.Current) < int(w.View.Wanted) {
		return false, err
	}
	all := w.CurrentContainers()
	switch {
	case slices.ContainsFunc(all, func(c container.Container) bool { return c.Runs() }) && (err != nil || health.Silenced(c.Pod)):
		t.warn(servicePath(c.Service), "%s waits, and the other replicas run: %s", c.Name, start.Why)
		return true, nil
	case slices.ContainsFunc(all, func(c container.Container) bool { return isAwaited(c) && !c.Start().Unplaced }):
		return false, nil // that one may yet run
	}
	return false, err
}

// failure returns why a container will not become healthy; nil: it still may.
func failure(c container.Container) error {
	switch outcome := c.Progress().Meets(podoptions.WhenHealthy); {
	case outcome == container.IsUnhealthy && c.Output != "":
		return fmt.Errorf("container %s is unhealthy: %s", c.Name, strings.TrimSpace(c.Output))
	case outcome == container.IsUnhealthy:
		return fmt.Errorf("container %s is unhealthy", c.Name)
	case outcome.Failed():
		return fmt.Errorf("container %s exited (%d): see `rookery compose logs %s`", c.Name, c.ExitCode, c.Service)
	}
	return nil
}

func (t *starter) sayOnce(c container.Container, status string) {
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
		t.sayOnce(container.Container{Name: name}, status)
	}
	return nil
}
