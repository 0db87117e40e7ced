package deploy

import (
	"cmp"
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/hostpath"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
)

// homes are the peers on which the workloads write to absolute paths now.
func (s *snapshot) homes() (seen compose.Homes) {
	for _, w := range s.workloads {
		for _, path := range w.writtenPaths() {
			if peers := s.peersOf(w); len(peers) > 0 {
				seen = seen.With(compose.Home{Path: path, Workload: w.Name, Peers: peers})
			}
		}
	}
	return seen
}

// peersOf returns the one peer that a workload is pinned to, or else those of its latest pods, sorted.
func (s *snapshot) peersOf(w *workload) (peers []string) {
	if _, pin := w.pin(); len(pin.Values) == 1 {
		return pin.Values
	}
	lost := filter(s.lost, func(pod *v1.Pod) bool { return pod.Labels[compose.ServiceLabel] == w.Name })
	for _, pods := range [][]*v1.Pod{w.Current, w.Pods, lost} {
		for _, pod := range filter(pods, func(pod *v1.Pod) bool { return pod.Spec.NodeName != "" }) {
			peers = append(peers, pod.Spec.NodeName)
		}
		if len(peers) > 0 {
			break
		}
	}
	slices.Sort(peers)
	return slices.Compact(peers)
}

// writtenPaths are the absolute paths that a workload may write to, without those that every machine has.
func (w *workload) writtenPaths() (paths []string) {
	options, _ := podoptions.Of(w.Template.Annotations) // the API admits no invalid ones
	for _, v := range w.Template.Spec.Volumes {
		written := slices.ContainsFunc(w.Template.Spec.Containers, func(c v1.Container) bool {
			return slices.ContainsFunc(c.VolumeMounts, func(m v1.VolumeMount) bool { return m.Name == v.Name && !m.ReadOnly })
		})
		if v.HostPath != nil && written && !options.Volume(v.Name).Optional && w.Kind != kindDaemonSet {
			paths = append(paths, v.HostPath.Path)
		}
	}
	return paths
}

// pin returns a copy of the workload's affinity, and the requirement in it that names its peers. That is added, without
// values, if the workload may run anywhere.
func (w *workload) pin() (*v1.Affinity, *v1.NodeSelectorRequirement) {
	affinity := cmp.Or(w.Template.Spec.Affinity.DeepCopy(), &v1.Affinity{})
	affinity.NodeAffinity = cmp.Or(affinity.NodeAffinity, &v1.NodeAffinity{})
	required := &affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	*required = cmp.Or(*required, &v1.NodeSelector{NodeSelectorTerms: []v1.NodeSelectorTerm{{}}})
	rules := &(*required).NodeSelectorTerms[0].MatchExpressions
	for i, rule := range *rules {
		if rule.Key == v1.LabelHostname && rule.Operator == v1.NodeSelectorOpIn {
			return affinity, &(*rules)[i]
		}
	}
	*rules = slices.Insert(*rules, 0, v1.NodeSelectorRequirement{Key: v1.LabelHostname, Operator: v1.NodeSelectorOpIn})
	return affinity, &(*rules)[0]
}

// rememberHomes comes before a verb takes pods away. Only they know the home of a workload that is not pinned to one
// peer yet, because an earlier version has brought it up, or a user who could not ask the peers.
func (p *Project) rememberHomes(ctx context.Context, s *snapshot) (compose.Homes, error) {
	writes := slices.ContainsFunc(s.workloads, func(w *workload) bool { return len(w.writtenPaths()) > 0 })
	if !writes || p.client.DryRun {
		return nil, nil
	}
	return survey.Remember(ctx, p.api.CoreV1(), p.Namespace, s.homes())
}

// homeAffinity returns the affinity that pins such a workload to its home; nil: it needs none.
func (w *workload) homeAffinity(homes compose.Homes) *v1.Affinity {
	affinity, pin := w.pin()
	spreads := slices.ContainsFunc(w.Template.Spec.TopologySpreadConstraints, func(c v1.TopologySpreadConstraint) bool {
		return c.WhenUnsatisfiable == v1.DoNotSchedule && c.MaxSkew < w.Replicas
	})
	for _, path := range w.writtenPaths() {
		home := homes.Of(path, w.Name)
		if len(home.Peers) > 0 && !home.Free && !spreads && !slices.Equal(pin.Values, home.Peers) {
			pin.Values = home.Peers
			return affinity
		}
	}
	return nil
}

// pinToHome gives a workload its [workload.homeAffinity] before it gets new pods. An operator may not, and is warned.
func (p *Project) pinToHome(ctx context.Context, w *workload, homes compose.Homes) (err error) {
	affinity := w.homeAffinity(homes)
	if affinity == nil || p.client.DryRun {
		return nil
	}
	if w.Kind == kindJob { // its affinity can change only while it is suspended, and has not started
		err = p.patch(ctx, w.key(), map[string]any{
			"metadata": map[string]any{"annotations": map[string]any{rerun.Annotation: rerun.Now()}}, "spec": map[string]any{"suspend": true},
		})
	}
	if err == nil {
		err = p.patch(ctx, w.key(), affinity, templatePath("spec", "affinity")...)
	}
	if apierrors.IsForbidden(err) {
		p.warn(servicePath(w.Name), "it may start on another peer than the one with its files: an administrator's `up` pins it")
		return nil
	}
	return err
}

// withoutTimeZone is [compose.Site.WithoutTimeZone].
func (s *snapshot) withoutTimeZone() bool {
	return len(s.workloads) > 0 && !slices.ContainsFunc(s.workloads, func(w *workload) bool {
		return len(hostpath.TimeZoneVolumes(w.Template.Annotations, &w.Template.Spec)) > 0
	})
}
