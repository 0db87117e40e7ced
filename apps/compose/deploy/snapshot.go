package deploy

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// snapshot is what runs of a project at one moment.
type snapshot struct {
	objects inventory
	// workloads are by kind and name, and oneOffs are the pods of `run`.
	workloads, oneOffs []*workload
	// lost are the pods that were deleted on a dead peer. Nothing waits for them, and no workload has them.
	lost []*v1.Pod
}

func snapshotKinds() []string { return append(workloadKinds(), kindReplicaSet, kindPod) }

func (p *Project) snapshot(ctx context.Context, more ...string) (*snapshot, error) {
	live, err := p.list(ctx, append(snapshotKinds(), more...)...)
	if err != nil {
		return nil, err
	}
	return p.read(live)
}

func (p *Project) read(live inventory) (*snapshot, error) {
	pods, err := allTyped[v1.Pod](live.of(kindPod))
	if err != nil {
		return nil, err
	}
	sets, err := allTyped[appsv1.ReplicaSet](live.of(kindReplicaSet))
	if err != nil {
		return nil, err
	}
	s := &snapshot{objects: live, lost: filter(pods, podoptions.Lost)}
	for _, o := range live.of(append(workloadKinds(), kindPod)...) {
		if !p.made(o) || s.isLost(o) || o.GetKind() == kindPod && o.GetLabels()[container.OneOffLabel] == "" {
			continue
		}
		w, err := readWorkload(p.Name, o)
		if err != nil {
			return nil, err
		}
		if w.Kind == kindPod {
			s.oneOffs = append(s.oneOffs, w)
			continue
		}
		w.Adopt(pods, sets)
		s.workloads = append(s.workloads, w)
	}
	return s, nil
}

func (s *snapshot) isLost(o *object) bool {
	return slices.ContainsFunc(s.lost, func(pod *v1.Pod) bool { return pod.UID == o.GetUID() })
}

// lostOf returns a lost pod of a workload, or nil.
func (s *snapshot) lostOf(w *workload) *v1.Pod {
	return first(s.lost, func(pod *v1.Pod) bool { return pod.Labels[compose.ServiceLabel] == w.Name })
}

func allTyped[T any](objects []*object) (all []*T, _ error) {
	for _, o := range objects {
		t, err := typed[T](o)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// workload returns nil if there is none.
func (s *snapshot) workload(k key) *workload {
	return first(slices.Concat(s.workloads, s.oneOffs), func(w *workload) bool { return w.key() == k })
}

// running returns the workload of a service, or nil.
func (s *snapshot) running(service string) *workload {
	return first(s.workloads, func(w *workload) bool { return w.Runs(service) })
}

// selected returns the workloads of these services; without any, all.
func (s *snapshot) selected(services []string) []*workload {
	return filter(s.workloads, func(w *workload) bool { return len(services) == 0 || w.runsAny(services) })
}

// withAll adds to some workloads those of all that are related to one of them, and so on.
func withAll(some, all []*workload, related func(chosen, other *workload) bool) []*workload {
	for i := 0; i < len(some); i++ {
		for _, other := range all {
			if !slices.Contains(some, other) && related(some[i], other) {
				some = append(some, other)
			}
		}
	}
	return some
}

// Services are the names of the services that the project has in the cluster, running or not, sorted.
func (p *Project) Services(ctx context.Context) (names []string, _ error) {
	s, err := p.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	for _, w := range s.workloads {
		names = append(names, w.serviceNames()...)
	}
	slices.Sort(names)
	return names, nil
}

// noteCompanions says that services which were not named share the fate of those that were.
func (p *Project) noteCompanions(chosen []*workload, services []string) {
	for _, w := range chosen {
		named := slices.IndexFunc(services, w.Runs)
		for _, m := range w.Services {
			if named >= 0 && !slices.Contains(services, m.Service) {
				p.note(servicePath(m.Service), "is in one pod with %s, and starts and stops with it", services[named])
			}
		}
	}
}

func servicePath(service string) string { return "services." + service }

func first[T any](all []*T, is func(*T) bool) *T {
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i]
	}
	return nil
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(item T) bool { return !keep(item) })
}
