package apiserver

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"
	api "k8s.io/kubernetes/pkg/apis/core"
)

// fencedPods shows the pods that this peer has fenced as not ready. Such a peer can neither store that, nor learn that
// the leader has. Nothing is changed for watches and for reads of a given version, which fill caches.
type fencedPods struct {
	storage.Interface
	fenced func(namespace, name string) bool
}

// Get implements [storage.Interface].
func (f fencedPods) Get(ctx context.Context, key string, opts storage.GetOptions, out runtime.Object) error {
	err := f.Interface.Get(ctx, key, opts, out)
	if err == nil && opts.ResourceVersion == "" {
		f.show(out.(*api.Pod))
	}
	return err
}

// GetList implements [storage.Interface].
func (f fencedPods) GetList(ctx context.Context, key string, opts storage.ListOptions, out runtime.Object) error {
	err := f.Interface.GetList(ctx, key, opts, out)
	if pods := out.(*api.PodList).Items; err == nil && opts.ResourceVersion == "" {
		for i := range pods {
			f.show(&pods[i])
		}
	}
	return err
}

func (f fencedPods) show(pod *api.Pod) {
	if pod.Status.Phase != api.PodRunning || !f.fenced(pod.Namespace, pod.Name) {
		return
	}
	status := pod.Status.DeepCopy() // lists share it
	status.Reason, status.Message = "Fenced", "This peer has no lease, so the pod is stopped here. It may run on another peer"
	for i := range status.Conditions {
		if c := &status.Conditions[i]; c.Type == api.PodReady || c.Type == api.ContainersReady {
			c.Status, c.Reason = api.ConditionFalse, status.Reason
		}
	}
	for _, containers := range [][]api.ContainerStatus{status.InitContainerStatuses, status.ContainerStatuses} {
		for i := range containers {
			containers[i].Ready = false
		}
	}
	pod.Status = *status
}
