package node

import (
	"context"
	"errors"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// look asks the engine for the sandbox until the answer is as new as the last event. It reports false if the engine did not
// answer.
func (s *podState) look() bool {
	if s.view.alone && !s.view.known {
		list, err := s.askEngine(s.sandboxCalls().list) // an earlier daemon may have left a sandbox
		if err != nil {
			return false
		}
		newest, _ := newestOf(list)
		s.listed(newest[s.pod.UID])
	}
	for s.view.known { // otherwise dirty stays set, because the first list may be older than the event
		// In a sandbox that is being removed, containers would seem lost.
		if !s.view.dirty || s.view.sandbox == nil || s.tasks.kind(wholePod) == plan.RemoveSandbox {
			s.view.dirty, s.view.late = false, nil
			break
		}
		engine, id, seq := s.a.cfg.Runtime, s.view.sandbox.ID, s.view.seq
		sandbox, err := s.askEngine(func(ctx context.Context) (runtime.Sandbox, error) { return engine.Inspect(ctx, id) })
		switch {
		case err != nil && !errors.Is(err, runtime.ErrNotFound):
			return false
		case s.view.sandbox == nil || s.view.sandbox.ID != id: // a task has replaced it meanwhile
		case err != nil:
			s.view.sandbox, s.setup.attached = nil, false
		default:
			s.view.sandbox = &sandbox
		}
		if s.view.seq == seq {
			s.view.dirty = false
		}
	}
	return true
}

// askEngine awaits the answer to a question about the sandbox, and records whether it came in time.
func (s *podState) askEngine[R any](question func(context.Context) (R, error)) (answer R, err error) {
	ctx, cancel := context.WithTimeout(s.w.ctx, callTimeout)
	defer cancel()
	s.w.await(func() { answer, err = question(ctx) })
	if s.w.closed() {
		return answer, err
	}
	s.noteLate(err)
	// An unavailable engine is reported once, for all pods.
	if err != nil && !errors.Is(err, runtime.ErrNotFound) && !errors.Is(err, runtime.ErrUnavailable) {
		s.warn("inspect sandbox", "err", err)
		s.event(v1.EventTypeWarning, "FailedSync", "error determining status: %v", err)
	}
	return answer, err
}

// readMessages reads the termination message of each container that has newly exited, and reports those that crashed. It does
// so before anything could remove their logs.
func (s *podState) readMessages() {
	for _, c := range s.view.containers() {
		if c.State != runtime.Exited || s.attempts.of(c.ID).message != nil {
			continue
		}
		var message string
		if name, attempt, ours := spec.ContainerIdentity(c); ours {
			ctx, end := s.w.ctx, exited{s.podContext, c, name, attempt, s.exitOf(c, name), s.attempts.of(c.ID).failed}
			s.w.await(func() {
				message = end.message(ctx)
				end.reportCrash(ctx, message)
			})
		}
		s.attempts.of(c.ID).message = &message
	}
}

// readUsers asks once for the user of each running container. It reports false if the engine has to be asked again.
func (s *podState) readUsers() bool {
	for _, c := range s.view.containers() {
		if c.State != runtime.Running || s.attempts.of(c.ID).asked {
			continue
		}
		var user *v1.ContainerUser
		var err error
		ctx, engine := s.w.ctx, s.a.cfg.Runtime
		s.w.await(func() { user, err = userOf(ctx, engine, c.ID) })
		if err != nil && !errors.Is(err, runtime.ErrNotFound) {
			s.warn("read user", "err", err)
		}
		if errors.Is(err, runtime.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) || s.w.closed() {
			return false // the next question would take as long
		}
		known := s.attempts.of(c.ID)
		known.asked, known.user = true, user
	}
	return true
}

func userOf(ctx context.Context, engine runtime.Runtime, id string) (*v1.ContainerUser, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	u, err := engine.User(ctx, id)
	if err != nil {
		return nil, err
	}
	return &v1.ContainerUser{Linux: &v1.LinuxContainerUser{UID: u.UID, GID: u.GID, SupplementalGroups: u.Groups}}, nil
}
