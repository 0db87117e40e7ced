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

	"github.com/rundigitalplatform/rookery/internal/objects/claimref"
)

// Pods returns the pods that use one of these claims and have not finished, pending and terminating ones included. So are
// those of the namespaces that a claim is lent to.
func Pods(ctx context.Context, client kubernetes.Interface, from string, refs ...string) (pods []v1.Pod, _ error) {
	var namespaces []string
	for _, ref := range refs {
		namespace, name := claimref.Split(ref, from)
		namespaces = append(namespaces, namespace)
		if claim, err := client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{}); err == nil {
			namespaces = append(namespaces, claimref.Borrowers(claim)...)
		} else if !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("read claim %s: %w", ref, err)
		}
	}
	slices.Sort(namespaces)
	for _, namespace := range slices.Compact(namespaces) {
		list, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, fmt.Errorf("list pods of namespace %s: %w", namespace, err)
		}
		pods = append(pods, list.Items...)
	}
	return slices.DeleteFunc(pods, func(pod v1.Pod) bool {
		return pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed || !claimref.Uses(&pod, from, refs...)
	}), nil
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
			fmt.Fprintf(out, "Pod %s cannot be evicted yet: %v\n", pod.Name, err)
		}
		if Pause(ctx, time.Second) != nil {
			return fmt.Errorf("pod %s may not be evicted yet: %w", pod.Name, err)
		}
	}
}
