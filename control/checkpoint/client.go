package checkpoint

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/retry"
)

// poll is how often the API is asked whether the leader has done something. What takes it one write is
// first asked for after firstPoll.
const poll, firstPoll = 200 * time.Millisecond, 4 * time.Millisecond

// Client reads and writes Checkpoints. Its methods may be called concurrently.
type Client struct {
	api     kubernetes.Interface
	objects dynamic.NamespaceableResourceInterface
}

// NewClient makes one. The role edit of a namespace has all rights that it needs there, but for [Client.UpdateStatus].
func NewClient(config *rest.Config) (*Client, error) {
	api, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client for checkpoints: %w", err)
	}
	objects, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client for checkpoints: %w", err)
	}
	return ClientOf(api, objects), nil
}

// ClientOf makes one of clients that there are.
func ClientOf(api kubernetes.Interface, objects dynamic.Interface) *Client {
	return &Client{api: api, objects: objects.Resource(Resource())}
}

// Get reads one. The errors of Get, List, Create, Update, UpdateStatus and Delete are the API's.
func (c *Client) Get(ctx context.Context, ref Ref) (*Checkpoint, error) {
	return decoded(c.objects.Namespace(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{}))
}

// List reads those of a namespace; "": of all.
func (c *Client) List(ctx context.Context, namespace string) (all []*Checkpoint, err error) {
	list, err := c.objects.Namespace(namespace).List(ctx, metav1.ListOptions{})
	for i := 0; err == nil && i < len(list.Items); i++ {
		var one *Checkpoint
		one, err = Decode(&list.Items[i])
		all = append(all, one)
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Create creates one, without its status.
func (c *Client) Create(ctx context.Context, cp *Checkpoint) (*Checkpoint, error) {
	obj, err := encode(cp)
	if err != nil {
		return nil, err
	}
	return decoded(c.objects.Namespace(cp.Namespace).Create(ctx, obj, metav1.CreateOptions{}))
}

// Update writes all but the status, by compare-and-set.
func (c *Client) Update(ctx context.Context, cp *Checkpoint) (*Checkpoint, error) {
	obj, err := encode(cp)
	if err != nil {
		return nil, err
	}
	return decoded(c.objects.Namespace(cp.Namespace).Update(ctx, obj, metav1.UpdateOptions{}))
}

// UpdateStatus writes the status, by compare-and-set.
func (c *Client) UpdateStatus(ctx context.Context, cp *Checkpoint) (*Checkpoint, error) {
	obj, err := encode(cp)
	if err != nil {
		return nil, err
	}
	return decoded(c.objects.Namespace(cp.Namespace).UpdateStatus(ctx, obj, metav1.UpdateOptions{}))
}

// Delete deletes one with its snapshots, unless it has changed since it was read.
func (c *Client) Delete(ctx context.Context, cp *Checkpoint) error {
	return c.objects.Namespace(cp.Namespace).Delete(ctx, cp.Name, metav1.DeleteOptions{
		Preconditions: &metav1.Preconditions{UID: &cp.UID, ResourceVersion: &cp.ResourceVersion},
	})
}

// Change reads one, calls change, and writes all but the status if that returns true. It begins anew after a conflict.
func (c *Client) Change(ctx context.Context, ref Ref, change func(*Checkpoint) bool) error {
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		cp, err := c.Get(ctx, ref)
		if err == nil && change(cp) {
			_, err = c.Update(ctx, cp)
		}
		return err
	})
}

// Informer makes an informer of all namespaces, which the caller runs. Its objects are for [Decode].
func (c *Client) Informer() cache.SharedIndexInformer {
	return cache.NewSharedIndexInformer(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			return c.objects.List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return c.objects.Watch(ctx, o)
		},
	}, &unstructured.Unstructured{}, 0, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
}

// Decode returns the Checkpoint that an *unstructured.Unstructured is. The caller may change it.
func Decode(obj any) (*Checkpoint, error) {
	u, is := obj.(*unstructured.Unstructured)
	if !is {
		return nil, fmt.Errorf("a %T is no Checkpoint", obj)
	}
	cp := &Checkpoint{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, cp); err != nil {
		return nil, fmt.Errorf("read Checkpoint %s/%s: %w", u.GetNamespace(), u.GetName(), err)
	}
	return cp, nil
}

func decoded(obj *unstructured.Unstructured, err error) (*Checkpoint, error) {
	if err != nil {
		return nil, err
	}
	return Decode(obj)
}

func encode(cp *Checkpoint) (*unstructured.Unstructured, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(cp)
	if err != nil {
		return nil, fmt.Errorf("encode Checkpoint %s: %w", cp.Ref(), err)
	}
	obj := &unstructured.Unstructured{Object: fields}
	obj.SetAPIVersion(APIVersion)
	obj.SetKind(Kind)
	return obj, nil
}
