package claims

import (
	"context"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/claimref"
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
