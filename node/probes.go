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

// syncProbes has each running container probed, and no other. Called with mu.
func (w *worker) syncProbes() {
	for _, c := range spec.Containers(w.pod) {
		actual := plan.Newest(w.view.sandbox, c.Name)
		have := w.probes[c.Name]
		running := actual != nil && actual.State == runtime.Running
		if have != nil && (!running || have.id != actual.ID) {
			have.set.Cancel()
			delete(w.probes, c.Name)
			have = nil
		}
		if have != nil && !w.ending.halt.Since.IsZero() {
			have.set.OnlyReadiness()
		}
		plainInit := fieldPath(w.pod, c.Name) != "spec.containers{"+c.Name+"}" && !spec.IsSidecar(c)
		starting := w.busy[c.Name] != nil && w.busy[c.Name].Kind == plan.Start
		if have != nil || !running || plainInit || starting || !w.ending.halt.Since.IsZero() && !w.ending.halt.Remove {
			continue
		}
		if !w.pod.Spec.HostNetwork && len(w.setup.podIPs) == 0 {
			continue // attached in a moment
		}
		if w.ending.halt.Remove { // by a daemon that has just begun: it may still have visitors
			c = c.DeepCopy()
			c.StartupProbe, c.LivenessProbe = nil, nil
		}
		w.probes[c.Name] = &watched{id: actual.ID, set: w.newProbes(c, actual)}
	}
}

// newProbes starts probing. Called with mu.
func (w *worker) newProbes(c *v1.Container, actual *runtime.Container) *probe.Set {
	id, podIP := actual.ID, ""
	if len(w.setup.podIPs) > 0 {
		podIP = w.setup.podIPs[0]
	}
	old := oldStatus(w.pod, c.Name)
	exec := func(ctx context.Context, command []string, timeout time.Duration) (int, []byte, error) {
		return w.exec(ctx, id, command, timeout)
	}
	return probe.New(w.ctx, probe.Config{
		Container: c,
		StartedAt: actual.Started,
		Checked:   w.checked(c.Name, actual, exec),
		// A daemon that was restarted must not take traffic away from pods that never stopped.
		AlreadyReady: !w.container(id).ours && old != nil && old.Ready && old.ContainerID == "podman://"+id,
		Once: func(ctx context.Context, p *v1.Probe) (bool, string, error) {
			return w.a.prober.Once(ctx, c, podIP, p, exec)
		},
		Paused: func(since time.Time) bool {
			return w.a.cfg.paused(w.spec(), since) || w.pausedByUser(c.Name, id, since)
		},
		Changed: w.kick,
		Warned: func(kind probe.Kind, message string) {
			w.containerEvent(c.Name, v1.EventTypeWarning, "ProbeWarning", "%s probe warning: %s", kind, message)
		},
		Missed: func(kind probe.Kind, message string) {
			w.containerEvent(c.Name, v1.EventTypeWarning, "Unhealthy", "%s probe failed: %s", kind, message)
		},
		Unknown: func(kind probe.Kind, err error) {
			w.containerEvent(c.Name, v1.EventTypeWarning, "Unhealthy", "%s probe errored and resulted in unknown state: %s", kind, err)
		},
	})
}

// health is what plan hears of the probes. Called with mu.
func (w *worker) health() map[string]plan.Health {
	out := map[string]plan.Health{}
	for name, p := range w.probes {
		v := p.set.Verdict()
		h := plan.Health{Started: v.Started, Unhealthy: w.container(p.id).unhealthy}
		h.CheckFailed = v.Health.State == podoptions.Unhealthy || w.memory[name].PostStart.Err() != nil
		h.Ready = v.Started && v.Ready && !h.CheckFailed
		if c := spec.Find(w.pod, name); c != nil && v.Failed != "" {
			failed := c.LivenessProbe
			if v.Failed == probe.Startup {
				failed = c.StartupProbe
			}
			h.Unhealthy = fmt.Sprintf("Container %s failed %s probe, will be restarted", name, lower(v.Failed))
			if failed != nil {
				h.Grace = failed.TerminationGracePeriodSeconds
			}
		}
		h.Grace = cmp.Or(w.container(p.id).starved, h.Grace)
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
