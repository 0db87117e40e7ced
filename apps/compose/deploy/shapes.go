package deploy

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// shapes is [compose.Site.Several]: scaling leaves the containers alone that a service has.
func (s *snapshot) shapes(model *types.Project) map[string]bool {
	several := map[string]bool{}
	for _, w := range filter(s.workloads, func(w *workload) bool { return w.Kind == kindDeployment }) {
		switch {
		case metav1.HasAnnotation(w.ObjectMeta, replica.FirstAnnotation):
			several[w.Name] = false
		case w.Replicas > 1 || metav1.HasAnnotation(w.ObjectMeta, compose.SeveralAnnotation):
			if !w.isEdited(model) { // else they are recreated anyway
				several[w.Name] = true
			}
		case w.Replicas == 1:
			several[w.Name] = false
		}
	}
	return several
}

// emptyDirs is [compose.Site.EmptyDirs], without the Jobs that are recreated anyway.
func (s *snapshot) emptyDirs(model *types.Project) map[string][]string {
	all := map[string][]string{}
	for _, w := range s.workloads {
		if w.Kind != kindJob || slices.ContainsFunc(w.Services, func(m container.Member) bool { return isEdited(m, model) }) {
			continue
		}
		for _, volume := range filter(w.Template.Spec.Volumes, func(v v1.Volume) bool { return v.EmptyDir != nil }) {
			all[w.Name] = append(all[w.Name], volume.Name)
		}
	}
	return all
}

// isEdited is false if that is not known.
func isEdited(m container.Member, model *types.Project) bool {
	service, enabled := model.Services[m.Service]
	return enabled && m.ConfigHash != "" && m.ConfigHash != ConfigHash(service)
}
