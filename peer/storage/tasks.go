package storage

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/peer/caller"
)

const (
	// maxRunning bounds the memory of tasks: one that reads a backup takes some tens of megabytes.
	maxRunning = 8
	// Of the tasks that have ended, so many are remembered for so long: somebody who left may come back the next day.
	maxEnded, remembered = 20, 24 * time.Hour
)

// tasks are those of this daemon. They are not stored: what one has done is in the objects, and a request that is
// sent again goes on from there.
type tasks struct {
	ctx context.Context
	log *slog.Logger

	mu  sync.Mutex
	all []*task // the oldest first
}

// job is what a task is to do.
type job struct {
	title  string
	claims []string      // see [taskState]
	locks  []string      // what no other task may work on meanwhile, beside the claims
	limit  time.Duration // 0: none
	run    func(context.Context, *task) error
}

// start runs a job for a user, unless it would get in the way of another.
func (ts *tasks) start(by user.Info, j job) (taskState, error) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.forget()
	locks := slices.Concat(j.claims, j.locks)
	if err := ts.admit(locks); err != nil {
		return taskState{}, err
	}
	ctx, cancel := context.WithCancel(ts.ctx)
	t := &task{cancel: cancel, locks: locks, state: taskState{
		ID: rand.Text(), Title: j.title, User: by.GetName(), Claims: j.claims, Started: time.Now(), Lines: []string{},
	}}
	ts.all = append(ts.all, t)
	go ts.run(ctx, t, j)
	return t.snapshot(), nil
}

func (ts *tasks) admit(locks []string) error {
	running := 0
	for _, t := range ts.all {
		other := t.snapshot()
		if other.Ended != nil {
			continue
		}
		if slices.ContainsFunc(t.locks, func(lock string) bool { return slices.Contains(locks, lock) }) {
			return caller.Errorf(http.StatusConflict, "%q is under way: wait until it has ended", other.Title)
		}
		running++
	}
	if running >= maxRunning {
		return caller.Errorf(http.StatusTooManyRequests, "%d tasks are under way: wait until one has ended", running)
	}
	return nil
}

func (ts *tasks) run(ctx context.Context, t *task, j job) {
	defer t.cancel()
	if j.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, j.limit)
		defer cancel()
	}
	err := j.run(ctx, t)
	if log := ts.log.With("task", j.title, "user", t.snapshot().User); err != nil {
		log.Error("task failed", "err", err)
	} else {
		log.Info("task done")
	}
	t.end(err)
}

// forget drops the ended tasks that are too old or too many. The caller holds mu.
func (ts *tasks) forget() {
	ended := 0
	for i := len(ts.all) - 1; i >= 0; i-- {
		if at := ts.all[i].snapshot().Ended; at != nil {
			if ended++; ended > maxEnded || time.Since(*at) > remembered {
				ts.all = slices.Delete(ts.all, i, i+1)
			}
		}
	}
}

// visibleTo tells whether a task is a user's own, or the user an administrator.
func (t taskState) visibleTo(u user.Info) bool {
	return t.User == u.GetName() || slices.Contains(u.GetGroups(), user.SystemPrivilegedGroup)
}

// list returns the tasks that a user may see, the newest first.
func (ts *tasks) list(u user.Info) []taskState {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.forget()
	all := []taskState{}
	for _, t := range slices.Backward(ts.all) {
		if state := t.snapshot(); state.visibleTo(u) {
			all = append(all, state)
		}
	}
	return all
}

// end interrupts a task that runs, as Ctrl-C does the command, and forgets one that has ended.
func (ts *tasks) end(u user.Info, id string) error {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for i, t := range ts.all {
		switch state := t.snapshot(); {
		case state.ID != id || !state.visibleTo(u):
			continue
		case state.Ended == nil:
			t.cancel()
		default:
			ts.all = slices.Delete(ts.all, i, i+1)
		}
		return nil
	}
	return caller.Errorf(http.StatusNotFound, "this peer has no such task: it may have restarted since")
}

func (s *Server) listTasks(r *http.Request) (any, error) { return s.tasks.list(caller.User(r)), nil }

func (s *Server) endTask(r *http.Request) (any, error) {
	return struct{}{}, s.tasks.end(caller.User(r), r.PathValue("id"))
}
