package orders

import (
	"context"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/registry/rest"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/kubernetes/pkg/apis/batch"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"
	jobregistry "k8s.io/kubernetes/pkg/registry/batch/job"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/internal/pointers"
)

// runAgain lists the pods of a Job for their layers, deletes them, and then resets the Job. The Job keeps its spec and
// its UID. After a failure in between it is as finished as before, and the order can be repeated.
func (s Server) runAgain(ctx context.Context, o workloadOrder) (none dockerwire.OrderAnswer, _ error) {
	// The pods first: none of a run that another order begins meanwhile is among them.
	list, err := s.Client.CoreV1().Pods(o.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return none, err
	}
	jobs := s.Client.BatchV1().Jobs(o.namespace)
	job, err := jobs.Get(ctx, o.name, metav1.GetOptions{})
	if err != nil {
		return none, err
	}
	pods := slices.DeleteFunc(pointers.To(list.Items), func(pod *v1.Pod) bool { return !metav1.IsControlledBy(pod, job) })
	starts := o.Verb == podoptions.VerbRestart || rests(job, pods)
	if err := o.check(job, &job.Spec.Template); err != nil || !starts || o.dryRun {
		return answer(starts), err
	}
	listing := releasing(job)
	if layers := rerun.Layers(pods); layers != "" {
		listing.with(layers, "metadata", "annotations", keptlayers.Annotation)
	}
	if _, err := jobs.Patch(ctx, o.name, types.MergePatchType, listing.json(), patchOptions()); err != nil {
		return none, err
	}
	for _, pod := range pods {
		if err := s.dismiss(ctx, pod, o.Timeout); err != nil && !apierrors.IsNotFound(err) {
			return none, err
		}
	}
	reset := releasing(job).with(false, "spec", "suspend").with(rerun.Now(), "metadata", "annotations", rerun.Annotation).
		with(nil, "metadata", "annotations", rerun.SuspendedAnnotation)
	_, err = jobs.Patch(ctx, o.name, types.MergePatchType, reset.json(), patchOptions())
	return answer(true), err
}

// rests tells whether nothing of a Job runs or is about to. Its status lags behind its pods.
func rests(job *batchv1.Job, pods []*v1.Pod) bool {
	works := func(pod *v1.Pod) bool { return !podutil.IsPodTerminal(pod) && !podoptions.Stopped(pod) }
	return jobutil.IsJobFinished(job) || ptr.Deref(job.Spec.Suspend, false) || hasOutcome(job) ||
		len(pods) > 0 && !slices.ContainsFunc(pods, works)
}

// hasOutcome tells whether a Job only waits for its pods to end before it finishes.
func hasOutcome(job *batchv1.Job) bool {
	return slices.ContainsFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool {
		return c.Status == v1.ConditionTrue && (c.Type == batchv1.JobFailureTarget || c.Type == batchv1.JobSuccessCriteriaMet)
	})
}

// dismiss deletes a Job's pod so that its end counts neither as a success nor as an attempt.
func (s Server) dismiss(ctx context.Context, pod *v1.Pod, timeout *int64) error {
	change := patch{}.with([]string{batchv1.JobTrackingFinalizer}, "metadata", "$deleteFromPrimitiveList/finalizers")
	if timeout != nil {
		change.with(fmt.Sprint(*timeout), "metadata", "annotations", podoptions.StopTimeoutAnnotation)
	}
	pods := s.Client.CoreV1().Pods(pod.Namespace)
	if _, err := pods.Patch(ctx, pod.Name, types.StrategicMergePatchType, change.json(), patchOptions()); err != nil {
		return err
	}
	return pods.Delete(ctx, pod.Name, metav1.DeleteOptions{})
}

// JobStrategy returns Kubernetes' strategy for updates of Jobs, which also carries out [rerun.Annotation]. No update of
// the status could do that, since a finished Job stays so in Kubernetes.
func JobStrategy() rest.RESTUpdateStrategy {
	return jobStrategy{jobregistry.Strategy, jobregistry.Strategy}
}

type jobStrategy struct {
	rest.RESTUpdateStrategy
	rest.DeclarativeValidationStrategy
}

func (s jobStrategy) PrepareForUpdate(ctx context.Context, obj, old runtime.Object) {
	s.RESTUpdateStrategy.PrepareForUpdate(ctx, obj, old)
	job, before := obj.(*batch.Job), old.(*batch.Job)
	at := job.Annotations[rerun.Annotation]
	if at != "" && at != before.Annotations[rerun.Annotation] && before.Spec.Template.Annotations[podoptions.Annotation] != "" {
		job.Status = batch.JobStatus{}
	}
}
