package drain

import (
	"context"
	"errors"
	"fmt"
	"sync"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/localfiles"
)

// LosingFiles returns the running pods of a node whose eviction would delete files that a Compose container has written
// outside its volumes. Each has [Pod.Loses]. The error names the pods that could not be asked, and comes with the others.
func LosingFiles(ctx context.Context, api kubernetes.Interface, node *v1.Node, selector labels.Selector) (losing []Pod, _ error) {
	if !isReady(*node) {
		return nil, nil // its files are out of reach already
	}
	pods, err := api.CoreV1().Pods(metav1.NamespaceAll).List(ctx,
		metav1.ListOptions{FieldSelector: "spec.nodeName=" + node.Name, LabelSelector: selector.String()})
	if err != nil {
		return nil, fmt.Errorf("list the pods of %s: %w", node.Name, err)
	}
	paths, errs := make([]string, len(pods.Items)), make([]error, len(pods.Items))
	var asking sync.WaitGroup
	for i := range pods.Items {
		pod := &pods.Items[i]
		if pod.Status.Phase == v1.PodRunning && !ending(pod) && describe(pod).Outlook == Leaves && localfiles.InLayers(pod) {
			asking.Go(func() { paths[i], errs[i] = localfiles.Written(ctx, api, pod) })
		}
	}
	asking.Wait()
	for i, path := range paths {
		p := describe(&pods.Items[i])
		if errs[i] != nil {
			errs[i] = fmt.Errorf("pod %s/%s may lose files outside its volumes: %w", p.Namespace, p.Name, errs[i])
		} else if path != "" {
			p.Loses = fmt.Sprintf("its files outside volumes are deleted, such as %.100q", path)
			losing = append(losing, p)
		}
	}
	return losing, errors.Join(errs...)
}

// addLostFiles adds [LosingFiles] to a plan.
func (r *Report) addLostFiles(ctx context.Context, api kubernetes.Interface, node *v1.Node) {
	losing, err := LosingFiles(ctx, api, node, labels.Everything())
	if err != nil {
		r.Warnings = append(r.Warnings, err.Error())
	}
	for _, lost := range losing {
		for i := range r.Pods {
			if p := &r.Pods[i]; p.UID == lost.UID && p.Loses == "" {
				p.Loses = lost.Loses
			}
		}
	}
}
