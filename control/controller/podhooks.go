package controller

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
)

// podHooks stand between a controller of Kubernetes and the pods that it creates and deletes. Each gets the client's own
// pods of the namespace, and may be nil.
type podHooks struct {
	create func(context.Context, namespacedPods, *corev1.Pod, metav1.CreateOptions) (*corev1.Pod, error)
	delete func(context.Context, namespacedPods, string, metav1.DeleteOptions) error
}

type namespacedPods struct {
	typedcorev1.PodInterface
	namespace string
}

// around returns a client with the hooks.
func (h podHooks) around(client kubernetes.Interface) kubernetes.Interface {
	return hookedClient{client, h}
}

type hookedClient struct {
	kubernetes.Interface
	hooks podHooks
}

func (c hookedClient) CoreV1() typedcorev1.CoreV1Interface {
	return hookedCore{c.Interface.CoreV1(), c.hooks}
}

type hookedCore struct {
	typedcorev1.CoreV1Interface
	hooks podHooks
}

func (c hookedCore) Pods(namespace string) typedcorev1.PodInterface {
	return hookedPods{namespacedPods{c.CoreV1Interface.Pods(namespace), namespace}, c.hooks}
}

type hookedPods struct {
	namespacedPods
	hooks podHooks
}

func (c hookedPods) Create(ctx context.Context, pod *corev1.Pod, o metav1.CreateOptions) (*corev1.Pod, error) {
	if c.hooks.create == nil {
		return c.PodInterface.Create(ctx, pod, o)
	}
	return c.hooks.create(ctx, c.namespacedPods, pod, o)
}

func (c hookedPods) Delete(ctx context.Context, name string, o metav1.DeleteOptions) error {
	if c.hooks.delete == nil {
		return c.PodInterface.Delete(ctx, name, o)
	}
	return c.hooks.delete(ctx, c.namespacedPods, name, o)
}
