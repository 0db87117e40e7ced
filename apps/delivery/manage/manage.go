// Package manage reads, creates, changes and removes Sources. It links neither Git nor Helm, so the daemon can do this
// for the console. Package client adds what needs a Source's files.
package manage

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Client acts with the rights of its configuration. Errors of the API are passed on, wrapped at most.
type Client struct {
	api     kubernetes.Interface
	sources dynamic.NamespaceableResourceInterface
}

// New makes no request.
func New(config *rest.Config) (*Client, error) {
	config = rest.CopyConfig(config)
	config.QPS = -1 // the server has its limits
	api, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	objects, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	return &Client{api: api, sources: objects.Resource(delivery.Resource())}, nil
}

// Get reads a Source.
func (c *Client) Get(ctx context.Context, namespace, name string) (*delivery.Source, error) {
	return decode(c.sources.Namespace(namespace).Get(ctx, name, metav1.GetOptions{}))
}

// List reads the Sources of a namespace, or of all for "".
func (c *Client) List(ctx context.Context, namespace string) (all []*delivery.Source, _ error) {
	list, err := c.sources.Namespace(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for i := range list.Items {
		source, err := decode(&list.Items[i], nil)
		if err != nil {
			return nil, err
		}
		all = append(all, source)
	}
	return all, nil
}

// SaveStatus writes the status by compare-and-set, and updates the Source's resource version.
func (c *Client) SaveStatus(ctx context.Context, source *delivery.Source) error {
	obj, err := encode(source)
	if err == nil {
		obj, err = c.sources.Namespace(source.Namespace).UpdateStatus(ctx, obj, metav1.UpdateOptions{})
	}
	if err == nil {
		source.ResourceVersion = obj.GetResourceVersion()
	}
	return err
}

// Patch changes a Source by a JSON merge patch, and reads the result into it.
func (c *Client) Patch(ctx context.Context, source *delivery.Source, patch map[string]any) error {
	text, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	return c.patch(ctx, source, types.MergePatchType, text)
}

// Ask leaves a request for the cluster, in place of any that it has not taken up yet.
func (c *Client) Ask(ctx context.Context, source *delivery.Source, request delivery.Request) error {
	request.ID = rand.Text()
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return c.Patch(ctx, source, map[string]any{
		"metadata": map[string]any{"annotations": map[string]any{delivery.RequestAnnotation: string(text)}},
	})
}

func (c *Client) patch(ctx context.Context, source *delivery.Source, kind types.PatchType, text []byte) error {
	patched, err := decode(c.sources.Namespace(source.Namespace).Patch(ctx, source.Name, kind, text, metav1.PatchOptions{}))
	if err == nil {
		*source = *patched
	}
	return err
}

// CheckAccount is an error if the Source's ServiceAccount does not exist. Impersonation would work without it.
func (c *Client) CheckAccount(ctx context.Context, source *delivery.Source) error {
	name := source.Spec.ServiceAccountName
	_, err := c.api.CoreV1().ServiceAccounts(source.Namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("the ServiceAccount %s/%s does not exist: create it, and bind a role to it", source.Namespace, name)
	}
	return err
}

// Secret is the data of the Source's Secret, or nil if it names none.
func (c *Client) Secret(ctx context.Context, source *delivery.Source) (map[string][]byte, error) {
	if source.Spec.SecretName == "" {
		return nil, nil
	}
	secret, err := c.api.CoreV1().Secrets(source.Namespace).Get(ctx, source.Spec.SecretName, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the Secret of secretName in %s: %w", source.Namespace, err)
	}
	return secret.Data, nil
}

// Find looks for a Source by its name alone: the site's, or else the only one of that name. A user who may not list
// all Sources gets that of their own namespace.
func (c *Client) Find(ctx context.Context, name, own string) (*delivery.Source, error) {
	all, err := c.List(ctx, "")
	if apierrors.IsForbidden(err) {
		return c.Get(ctx, own, name)
	} else if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(s *delivery.Source) bool { return s.Name != name })
	var names []string
	for _, source := range all {
		if source.Namespace == delivery.SiteNamespace || len(all) == 1 {
			return source, nil
		}
		names = append(names, source.Namespace+"/"+name)
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("there is no source %q: `rookery sync list` shows what there is", name)
	}
	return nil, fmt.Errorf("several sources are called %q: name one of %s", name, strings.Join(names, ", "))
}

func decode(obj *unstructured.Unstructured, err error) (*delivery.Source, error) {
	if err != nil {
		return nil, err
	}
	source := &delivery.Source{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(obj.Object, source); err != nil {
		return nil, fmt.Errorf("read Source %s/%s: %w", obj.GetNamespace(), obj.GetName(), err)
	}
	return source, nil
}

func encode(source *delivery.Source) (*unstructured.Unstructured, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(source)
	if err != nil {
		return nil, fmt.Errorf("encode Source %s/%s: %w", source.Namespace, source.Name, err)
	}
	obj := &unstructured.Unstructured{Object: fields}
	obj.SetAPIVersion(delivery.APIVersion)
	obj.SetKind(delivery.Kind)
	return obj, nil
}
