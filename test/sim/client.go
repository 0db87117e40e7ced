package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/test/sim/internal/lan"
)

// requestTimeout is how long a user waits for an answer.
const requestTimeout = 30 * time.Second

// namespace has all applications.
const namespace = metav1.NamespaceDefault

// errNoDaemon is what a user gets on a machine whose daemon does not serve.
var errNoDaemon = errors.New("no daemon serves on this machine")

// Client is the administrator at a shell of one machine.
type Client struct {
	Kube  kubernetes.Interface
	Admin *adminapi.Client

	objects dynamic.Interface
	close   func()
}

func newClient(kubeconfig string, stack *lan.Stack) (*Client, error) {
	cfg, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	cfg.QPS, cfg.WarningHandler, cfg.Proxy = -1, rest.NoWarnings{}, http.ProxyURL(nil)
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		return stack.Dial(ctx, net.Dialer{}, network, address)
	}
	over, err := rest.HTTPClientFor(cfg)
	if err != nil {
		return nil, err
	}
	c := &Client{Admin: &adminapi.Client{Base: cfg.Host, HTTP: over}, close: stack.End}
	if c.Kube, err = kubernetes.NewForConfigAndClient(cfg, over); err == nil {
		c.objects, err = dynamic.NewForConfigAndClient(cfg, over)
	}
	return c, err
}

// Do runs a user's command on the machine.
func (p *Peer) Do(command func(context.Context, *Client) error) error {
	if !p.Serves() {
		return errNoDaemon
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return command(ctx, p.daemon.client)
}

// ask is [Peer.Do] with an answer.
func ask[T any](p *Peer, question func(context.Context, *Client) (T, error)) (answer T, err error) {
	err = p.Do(func(ctx context.Context, c *Client) error { answer, err = question(ctx, c); return err })
	return answer, err
}

// Post calls a route under /rookery/v1/, as the console does. into may be nil.
func (c *Client) Post(ctx context.Context, path string, body, into any) error {
	return c.call(ctx, http.MethodPost, path, body, into)
}

func (c *Client) call(ctx context.Context, method, path string, body, into any) error {
	return peerhttp.At(c.Admin.Base, c.Admin.HTTP).Call(ctx, method, adminwire.Prefix+path, body, into)
}

// Apply is `kubectl apply --server-side`, in the default namespace.
func (c *Client) Apply(ctx context.Context, manifest string) error {
	for document := range strings.SplitSeq(manifest, "\n---\n") {
		var obj unstructured.Unstructured
		if err := yaml.Unmarshal([]byte(document), &obj); err != nil {
			return fmt.Errorf("read the manifest: %w", err)
		}
		objects, err := c.objectsOf(ctx, obj.GroupVersionKind())
		if err == nil {
			_, err = objects.Apply(ctx, obj.GetName(), &obj, metav1.ApplyOptions{FieldManager: "kubectl", Force: true})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// objectsOf asks the server for the resource of a kind.
func (c *Client) objectsOf(ctx context.Context, kind schema.GroupVersionKind) (dynamic.ResourceInterface, error) {
	served, err := c.Kube.Discovery().ServerResourcesForGroupVersionWithContext(ctx, kind.GroupVersion().String())
	if err != nil {
		return nil, err
	}
	for _, r := range served.APIResources {
		if r.Kind != kind.Kind || strings.Contains(r.Name, "/") {
			continue
		}
		objects := c.objects.Resource(kind.GroupVersion().WithResource(r.Name))
		if r.Namespaced {
			return objects.Namespace(namespace), nil
		}
		return objects, nil
	}
	return nil, fmt.Errorf("%s is not served", kind)
}
