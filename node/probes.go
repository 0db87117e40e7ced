package node

import (
	"cmp"
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/probe"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// probes are those of the running containers, by container name.
type probes map[string]probed

// probed are the probes of one attempt.
type probed struct {
	id  string
	set *probe.Set
}

// of returns the probes of an attempt, or nil.
func (all probes) of(name, id string) *probe.Set {
	if p := all[name]; p.id == id {
		return p.set
	}
	return nil
}

// syncProbes has each running container probed, and no other.
func (s *podState) syncProbes() {
	for _, c := range spec.Containers(s.pod) {
		actual := plan.Newest(s.view.sandbox, c.Name)
		running := actual != nil && actual.State == runtime.Running
		if p, has := s.probes[c.Name]; has && running && p.id == actual.ID {
			if s.ending.begun() {
				p.set.OnlyReadiness()
			}
			continue
		} else if has {
			p.set.Cancel()
			delete(s.probes, c.Name)
		}
		plainInit := fieldPath(s.pod, c.Name) != "spec.containers{"+c.Name+"}" && !spec.IsSidecar(c)
		if !running || plainInit || s.tasks.kind(c.Name) == plan.Start || s.ending.begun() && !s.ending.halt.Remove {
			continue
		}
		if !s.pod.Spec.HostNetwork && len(s.setup.podIPs) == 0 {
			continue // it is attached in a moment
		}
		if s.ending.halt.Remove { // a new daemon has found a deleted pod, which may still have clients
			c = c.DeepCopy()
			c.StartupProbe, c.LivenessProbe = nil, nil
		}
		s.probes[c.Name] = probed{actual.ID, s.startProbes(c, actual)}
	}
}

// startProbes starts to probe an attempt. The callbacks run on the probes' goroutines.
func (s *podState) startProbes(c *v1.Container, actual *runtime.Container) *probe.Set {
	w, id, h := s.w, actual.ID, s.hooks(c, actual.ID)
	old := s.adoptedStatus(c.Name, id)
	warn := func(reason, format string, args ...any) {
		w.snapshot().containerEvent(c.Name, v1.EventTypeWarning, reason, format, args...)
	}
	return probe.New(w.ctx, probe.Config{
		Container: c,
		StartedAt: actual.Started,
		Checked:   s.healthcheck(c.Name, actual, h.exec),
		// A daemon that was restarted must not take traffic away from pods that never stopped.
		AlreadyReady: old != nil && old.Ready,
		Once: func(ctx context.Context, p *v1.Probe) (bool, string, error) {
			return h.a.prober.Once(ctx, c, h.podIP, p, h.exec)
		},
		Paused:  func(since time.Time) bool { return w.snapshot().pausedSince(c.Name, id, since) },
		Changed: w.kick,
		Warned:  func(kind probe.Kind, message string) { warn("ProbeWarning", "%s probe warning: %s", kind, message) },
		Missed:  func(kind probe.Kind, message string) { warn("Unhealthy", "%s probe failed: %s", kind, message) },
		Unknown: func(kind probe.Kind, err error) {
			warn("Unhealthy", "%s probe errored and resulted in unknown state: %s", kind, err)
		},
	})
}

// pausedSince reports whether fencing or a user has paused a container, now or after that time.
func (s *snapshot) pausedSince(name, id string, since time.Time) bool {
	actual := s.newest(name)
	return s.a.cfg.paused(s.pod, since) ||
		s.containers[name].pausing || actual != nil && actual.Paused || s.attempts[id].thawed.After(since)
}

// health returns the probes' verdicts as package plan needs them.
func (all probes) health(pod *v1.Pod, memory memories, attempts attempts) map[string]plan.Health {
	out := map[string]plan.Health{}
	for name, p := range all {
		v := p.set.Verdict()
		h := plan.Health{Started: v.Started, Unhealthy: attempts.of(p.id).unhealthy}
		h.CheckFailed = v.Health.State == podoptions.Unhealthy || memory[name].PostStart.Err() != nil
		h.Ready = v.Started && v.Ready && !h.CheckFailed
		if c := spec.Find(pod, name); c != nil && v.Failed != "" {
			failed := c.LivenessProbe
			if v.Failed == probe.Startup {
				failed = c.StartupProbe
			}
			h.Unhealthy = fmt.Sprintf("Container %s failed %s probe, will be restarted", name, lower(v.Failed))
			if failed != nil {
				h.Grace = failed.TerminationGracePeriodSeconds
			}
		}
		h.Grace = cmp.Or(attempts.of(p.id).starved, h.Grace)
		out[name] = h
	}
	return out
}

func lower(k probe.Kind) string {
	if k == probe.Startup {
		return "startup"
	}
	return "liveness"
}
