package controller

import (
	batchv1 "k8s.io/api/batch/v1"
	batchinformers "k8s.io/client-go/informers/batch/v1"
	"k8s.io/client-go/tools/cache"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/replica/rerun"
)

// rerunSource shows Kubernetes' controller a Job that had come to rest and runs again as a new one. It would otherwise
// keep the backoff of the last run, and never look at a Job again that it has finished within the last second.
type rerunSource struct{ batchinformers.JobInformer }

func (s rerunSource) Informer() cache.SharedIndexInformer {
	return rerunInformer{s.JobInformer.Informer()}
}

type rerunInformer struct{ cache.SharedIndexInformer }

func (i rerunInformer) AddEventHandler(h cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	return i.SharedIndexInformer.AddEventHandler(rerunHandler{h})
}

type rerunHandler struct{ cache.ResourceEventHandler }

func (h rerunHandler) OnUpdate(before, now any) {
	old, job := before.(*batchv1.Job), now.(*batchv1.Job)
	rested := jobutil.IsJobFinished(old) || ptr.Deref(old.Spec.Suspend, false) // else it may be creating a pod
	if rested && old.Annotations[rerun.Annotation] != job.Annotations[rerun.Annotation] {
		h.OnDelete(old)
		h.OnAdd(job, false)
		return
	}
	h.ResourceEventHandler.OnUpdate(old, job)
}
