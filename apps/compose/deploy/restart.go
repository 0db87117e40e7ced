package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Restart restarts containers in place, and starts those that were stopped. Unless alone is set, it does so too with the
// services that depend on them with `restart: true`, once that dependency's condition is met again.
func (p *Project) Restart(ctx context.Context, scope Scope, alone bool, grace *int64) (err error) {
	s, chosen, err := p.existing(ctx, scope)
	if err != nil {
		return err
	}
	if !alone {
		chosen = s.withRestarted(chosen)
	}
	r := &restarter{orders: p.orders(podoptions.VerbRestart, dockerwire.OrderRequest{Timeout: grace}), left: p.withCompanions(s, chosen)}
	if r.all = r.left; len(r.all) == 0 {
		return nil
	}
	if r.homes, err = p.beforeStarting(ctx, s, s.selected(servicesOf(r.all))); err != nil {
		return err
	}
	var companions []unit // the owner of a network gets a new one, in which they start again
	for _, u := range r.all {
		companions = append(companions, filter(s.inNetworkOf(u), r.includes)...)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.resume(ctx, s, companions))
		}
	}()
	if r.hooks, err = p.stop(ctx, companions, podoptions.VerbStop, grace); err != nil {
		return err
	}
	if err := p.until(ctx, func(s *snapshot) (bool, error) { return r.step(ctx, s) }); err != nil {
		return err
	}
	t := p.starter(s, r.anew, Wait{})
	t.alone = true // as in Docker, a restart does not wait for what is not restarted
	return cmp.Or(t.run(ctx), r.hooks)
}

func (r *restarter) includes(u unit) bool { return slices.ContainsFunc(r.all, u.is) }

func (u unit) restartsWith(other unit) bool { return u.DependsOn[other.Service].Restart }

// restarter restarts units, each when those are back that it restarts with.
type restarter struct {
	*orders
	all, left []unit
	homes     compose.Homes
	// anew are the workloads that get new pods instead: Jobs, and those that had none.
	anew []key
	// hooks are the failures of pre_stop and post_start.
	hooks error
}

// resume starts the companions again that a failed or interrupted restart has stopped. s is from before that.
func (r *restarter) resume(ctx context.Context, s *snapshot, companions []unit) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	var ran []container.Container
	for _, u := range companions {
		ran = append(ran, filter(s.containersOf(u), func(c container.Container) bool { return c.Runs() && !r.has(c) })...)
	}
	return r.Project.orders(podoptions.VerbStart, dockerwire.OrderRequest{}).give(ctx, ran, "Starting")
}

func (r *restarter) step(ctx context.Context, s *snapshot) (done bool, _ error) {
	if err := r.give(ctx, r.due(s), "Restarting"); err != nil {
		return false, err
	}
	for _, u := range r.left {
		w := s.workload(u.key)
		free, err := r.isFree(s, u)
		switch {
		case w == nil:
			return false, fmt.Errorf("%s was removed while it restarted", u.key)
		case err != nil:
			return false, fmt.Errorf("dependency failed to start: %w", err)
		case !free:
			continue
		case r.getsNewPods(w):
			done, err = true, r.startAnew(ctx, w)
		default:
			done, err = r.restarted(w.currentOf(u.Service))
			err = cmp.Or(err, s.checkNetwork(w))
		}
		if err != nil {
			return false, err
		} else if done {
			r.left = slices.DeleteFunc(slices.Clone(r.left), u.is)
			return r.step(ctx, s)
		}
	}
	return len(r.left) == 0, nil
}

// isFree tells whether all that a unit restarts with is back.
func (r *restarter) isFree(s *snapshot, u unit) (bool, error) {
	for _, other := range r.all {
		w, d := s.workload(other.key), u.DependsOn[other.Service]
		owns := slices.ContainsFunc(s.inNetworkOf(other), u.is)
		if !d.Restart && !owns || w == nil || slices.Contains(r.anew, other.key) {
			continue
		}
		if slices.ContainsFunc(r.left, other.is) {
			return false, nil
		}
		if met, err := w.meets(other.Service, d.Condition); err == nil && !met || err != nil && !d.Optional {
			return false, err
		}
	}
	return true, nil
}

// due are the containers whose turn has come. They are ordered side by side.
func (r *restarter) due(s *snapshot) (all []container.Container) {
	for _, u := range r.left {
		free, _ := r.isFree(s, u) // the step fails for that error
		if w := s.workload(u.key); free && w != nil && !r.getsNewPods(w) {
			all = append(all, w.currentOf(u.Service)...)
		}
	}
	return all
}

func (r *restarter) getsNewPods(w *workload) bool {
	return w.Kind == kindJob || w.Stopped || slices.Contains(r.anew, w.key())
}

// restarted tells whether containers that were ordered are all back, and then says so.
func (r *restarter) restarted(all []container.Container) (done bool, _ error) {
	if slices.ContainsFunc(all, func(c container.Container) bool { return !r.has(c) }) { // its turn has come only within this step
		return false, nil
	}
	for _, c := range all {
		// A pod that waits for its dependencies has not run, and starts by itself.
		if done, err := r.done(c); !done && !podoptions.Gated(&c.Pod.Spec) || err != nil {
			return false, err
		}
	}
	for _, c := range all {
		report := podoptions.ReportOf(c.Pod, c.Spec.Name)
		if err := cmp.Or(report.PreStop.Err(), report.PostStart.Err()); err != nil && !r.client.DryRun {
			r.hooks = errors.Join(r.hooks, fmt.Errorf("%s %w", c.Service, err))
		}
		r.progress("Container", c.Name, "Started")
	}
	return true, nil
}

func (r *restarter) startAnew(ctx context.Context, w *workload) error {
	if slices.Contains(r.anew, w.key()) {
		return nil
	}
	r.anew = append(r.anew, w.key())
	if err := r.pinToHome(ctx, w, r.homes); err != nil {
		return err
	}
	return r.orderAnew(ctx, w, podoptions.VerbRestart, r.request.Timeout)
}
