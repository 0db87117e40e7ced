package claims

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/volume"
)

// Pods returns the pods that use a claim and have not finished, pending and terminating ones included.
func Pods(ctx context.Context, client kubernetes.Interface, namespace, claim string) ([]v1.Pod, error) {
	pods, err := UnfinishedPods(ctx, client, namespace)
	return slices.DeleteFunc(pods, func(pod v1.Pod) bool { return !slices.Contains(OfPod(&pod), claim) }), err
}

// UnfinishedPods returns the pods of a namespace that have neither succeeded nor failed.
func UnfinishedPods(ctx context.Context, client kubernetes.Interface, namespace string) ([]v1.Pod, error) {
	list, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list pods of namespace %s: %w", namespace, err)
	}
	return slices.DeleteFunc(list.Items, func(pod v1.Pod) bool {
		return pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed
	}), nil
}

// OfPod returns the names of a pod's claims, those of its generic ephemeral volumes included.
func OfPod(pod *v1.Pod) (claims []string) {
	for i := range pod.Spec.Volumes {
		if name := volume.ClaimName(pod, &pod.Spec.Volumes[i]); name != "" {
			claims = append(claims, name)
		}
	}
	return claims
}

// Stopping is how a pod is ended. The zero value is an eviction with the pod's own grace period.
type Stopping struct {
	Delete bool   // without regard to PodDisruptionBudgets
	Grace  *int64 // in seconds
}

// Stop asks once for a pod to end, and does not wait. All operations stop pods by it. A pod that is gone or replaced is no
// error. Others are the API's: TooManyRequests if a PodDisruptionBudget refuses.
func Stop(ctx context.Context, client kubernetes.Interface, pod *v1.Pod, how Stopping) (err error) {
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

// Evict evicts a pod as soon as its PodDisruptionBudget allows it, and says on out if it has to wait for that.
// It does not wait for the pod to end. A pod that is gone already is no error.
func Evict(ctx context.Context, client kubernetes.Interface, out io.Writer, pod *v1.Pod) error {
	for told := false; ; {
		err := Stop(ctx, client, pod, Stopping{})
		switch {
		case err == nil:
			return nil
		case !apierrors.IsTooManyRequests(err):
			return fmt.Errorf("evict pod %s: %w", pod.Name, err)
		case !told:
			told = true
			fmt.Fprintf(out, "Pod %s may not end yet: %v\n", pod.Name, err)
		}
		if Pause(ctx, time.Second) != nil {
			return fmt.Errorf("pod %s may not be evicted yet: %w", pod.Name, err)
		}
	}
}
