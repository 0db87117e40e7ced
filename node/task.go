package node

import (
	"context"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/node/plan"
)

// wholePod is the key of the task, and of the obstacle, for the pod as a whole. Containers have theirs under their names.
const wholePod = ""

// tasks are those under way: at most one for each container, and one for the pod as a whole.
type tasks map[string]*task

// A task is an action that takes long. It has one or more phases: see [task.run]. When the last one has ended, the pod takes
// its next step.
type task struct {
	plan.Task
	containerID string // of the container that a Stop ends

	state  *podState
	key    string
	ctx    context.Context
	cancel context.CancelFunc
	open   int // phases whose results are not applied yet
}

// launch begins a task. first runs at once, and starts the first phase unless there is nothing to do.
func (s *podState) launch(key string, what plan.Task, first func(*task)) {
	t := &task{Task: what, state: s, key: key, open: 1}
	t.Since = time.Now()
	t.ctx, t.cancel = context.WithCancel(s.w.ctx)
	s.tasks[key] = t
	first(t)
	t.endPhase()
}

// run starts a phase. work runs on another goroutine, so it may use only values that it was given. The owner then calls
// apply with the results, which may start the next phase.
func (t *task) run[R, E any](work func(context.Context) (R, E), apply func(R, E)) {
	t.open++
	w := t.state.w
	t.state.afterPublish(func() {
		w.spawn(func() {
			result, failure := work(t.ctx)
			w.send(func(*podState) {
				apply(result, failure)
				t.endPhase()
			})
		})
	})
}

// try is [task.run] for work whose only result is an error.
func (t *task) try(work func(context.Context) error, apply func(error)) {
	t.run(func(ctx context.Context) (struct{}, error) { return struct{}{}, work(ctx) },
		func(_ struct{}, err error) { apply(err) })
}

func (t *task) endPhase() {
	if t.open--; t.open == 0 {
		t.cancel()
		delete(t.state.tasks, t.key)
		t.state.requestStep()
	}
}

// canceled reports whether the task was canceled, as when the pod or the daemon ends. Its failure is then not reported.
func (t *task) canceled() bool { return t.ctx.Err() != nil }

// kind returns the kind of the task with that key; empty: there is none.
func (all tasks) kind(key string) plan.Kind {
	if t := all[key]; t != nil {
		return t.Kind
	}
	return ""
}

// cancelIf cancels the task for the pod as a whole if it is of one of those kinds.
func (all tasks) cancelIf(kinds ...plan.Kind) {
	if slices.Contains(kinds, all.kind(wholePod)) {
		all[wholePod].cancel()
	}
}

// starting reports whether a task starts a container.
func (all tasks) starting() bool {
	for _, t := range all {
		if t.Kind == plan.Start {
			return true
		}
	}
	return false
}

// ending reports whether a task ends the container with that ID, or the pod as a whole.
func (all tasks) ending(id string) bool {
	for _, t := range all {
		if t.Kind == plan.Teardown || t.Kind == plan.RemoveSandbox || t.Kind == plan.Stop && t.containerID == id {
			return true
		}
	}
	return false
}
