package deploy

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/container"
)

// restartedAnnotation of a template is that of `rollout restart`.
const restartedAnnotation = "kubectl.kubernetes.io/restartedAt"

// workload is a [container.Workload] with what the verbs need to know of it.
type workload struct{ container.Workload }

func (w *workload) key() key { return key{w.Kind, w.Name} }

func (w *workload) runsAny(services []string) bool { return slices.ContainsFunc(services, w.Runs) }

// dependsOn tells whether one of w's services waits for one of another workload's.
func (w *workload) dependsOn(other *workload) bool {
	for _, m := range w.Services {
		for service := range m.DependsOn {
			if other.key() != w.key() && other.Runs(service) {
				return true
			}
		}
	}
	return false
}

func (w *workload) serviceNames() (names []string) {
	for _, m := range w.Services {
		names = append(names, m.Service)
	}
	return names
}

// resting returns those of some services that have a container in the workload which runs only when a user starts it.
func (w *workload) resting(services []string) (names []string) {
	for _, s := range w.ByService() {
		if slices.Contains(services, s.Name) && s.Rests() {
			names = append(names, s.Name)
		}
	}
	return names
}

// currentOf returns the current containers of one service.
func (w *workload) currentOf(service string) []container.Container {
	return filter(w.CurrentContainers(), func(c container.Container) bool { return c.Service == service })
}

// readWorkload reads one that is live or planned, without its pods.
func readWorkload(project string, o *object) (*workload, error) {
	var object metav1.Object
	var err error
	switch o.GetKind() {
	case kindDeployment:
		object, err = typed[appsv1.Deployment](o)
	case kindDaemonSet:
		object, err = typed[appsv1.DaemonSet](o)
	case kindJob:
		object, err = typed[batchv1.Job](o)
	default:
		object, err = typed[v1.Pod](o)
	}
	if err != nil {
		return nil, err
	}
	w, err := container.WorkloadOf(project, object)
	if err != nil {
		return nil, err
	}
	return &workload{*w}, nil
}

func hasEnded(pod *v1.Pod) bool {
	return pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed
}
