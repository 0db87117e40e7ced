package executor

import (
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// vacateTime is how long a plan waits for a peer that does not say who has files open. It may be why the plan runs.
const vacateTime = 30 * time.Second

// Vacate comes before the first pod of some claims is stopped. It is a [NotNow] while a program has a file open in their
// live folders, and none that is opened afterwards holds up the plan. Each claim is NAMESPACE/NAME.
func (r *Run) Vacate(ctx context.Context, claims ...string) error {
	waits, err := r.journal.Vacate(ctx, claims)
	switch silent := r.Lasted(fmt.Sprint("vacate ", claims), err != nil, vacateTime); {
	case silent:
		r.Say("It goes on after this has failed for %v: %v.", vacateTime, err)
	case err != nil:
		return NotNow("%v", err)
	case waits != "":
		return NotNow("%s", waits)
	}
	return nil
}

// Stopping is how a pod is ended. The zero value is an eviction with the pod's own grace period.
type Stopping struct {
	Delete bool   // without regard to PodDisruptionBudgets
	Grace  *int64 // in seconds
}

// Stop asks once for a pod to end, and does not wait. A pod that is gone or replaced is no error. Others are the API's:
// TooManyRequests if a PodDisruptionBudget refuses.
func (r *Run) Stop(ctx context.Context, pod *v1.Pod, how Stopping) (err error) {
	client := r.plan.API
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}, GracePeriodSeconds: how.Grace}
	eviction := &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod.Name, Namespace: pod.Namespace}, DeleteOptions: &options}
	switch raw, _ := client.CoreV1().RESTClient().(*rest.RESTClient); {
	case how.Delete:
		err = client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, options)
	case raw == nil: // a client that does not speak HTTP
		err = client.CoreV1().Pods(pod.Namespace).EvictV1(ctx, eviction)
	default: // EvictV1 would wait out the Retry-After of a refusal, ten times
		err = raw.Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).SubResource("eviction").
			MaxRetries(0).Body(eviction).Do(ctx).Error()
	}
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) { // Conflict: another pod has its name
		return nil
	}
	return err
}

// Evict evicts a pod, and does not wait for it to end. A PodDisruptionBudget that refuses is a [NotNow].
func (r *Run) Evict(ctx context.Context, pod *v1.Pod) error {
	switch err := r.Stop(ctx, pod, Stopping{}); {
	case apierrors.IsTooManyRequests(err):
		return NotNow("pod %s cannot be evicted yet: %v", pod.Name, err)
	case err != nil:
		return fmt.Errorf("evict pod %s: %w", pod.Name, err)
	}
	return nil
}
