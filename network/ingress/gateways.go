package ingress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	gw "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// gateways are the objects of the Gateway API. None is followed until there is one.
type gateways struct {
	cfg        Config
	resources  []string // that are followed
	namespaces corelisters.NamespaceLister
	client     dynamic.Interface
	kept       atomic.Pointer[map[string]cache.Indexer] // by resource; nil: there was none yet
}

// gatewayKinds are the resources that are read, with what an object of each is made into.
var gatewayKinds = map[string]func() runtime.Object{
	"gatewayclasses":     func() runtime.Object { return &gw.GatewayClass{} },
	"gateways":           func() runtime.Object { return &gw.Gateway{} },
	"listenersets":       func() runtime.Object { return &gw.ListenerSet{} },
	"httproutes":         func() runtime.Object { return &gw.HTTPRoute{} },
	"grpcroutes":         func() runtime.Object { return &gw.GRPCRoute{} },
	"tlsroutes":          func() runtime.Object { return &gw.TLSRoute{} },
	"referencegrants":    func() runtime.Object { return &gw.ReferenceGrant{} },
	"backendtlspolicies": func() runtime.Object { return &gw.BackendTLSPolicy{} },
}

func gatewayResource(name string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: gw.GroupName, Version: gw.GroupVersion.Version, Resource: name}
}

// newGateways follows these resources, or all if none is given.
func newGateways(cfg Config, resources ...string) *gateways {
	if len(resources) == 0 {
		resources = slices.Sorted(maps.Keys(gatewayKinds))
	}
	return &gateways{cfg: cfg, resources: resources, namespaces: cfg.Informers.Core().V1().Namespaces().Lister()}
}

// run follows the objects from the first Gateway on, and calls changed whenever one changes, until ctx ends.
func (g *gateways) run(ctx context.Context, changed func()) {
	if g.cfg.AwaitGateway == nil || g.cfg.Objects == nil {
		return
	}
	for pause := time.Second; ; pause = backoff.Next(pause, time.Second, time.Minute) {
		err := g.follow(ctx, changed)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errNewKind) {
			pause = time.Second
			continue
		}
		g.cfg.Logger.Warn("Gateways cannot be read, trying again", "err", err, "in", pause)
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

func (g *gateways) follow(ctx context.Context, changed func()) error {
	if err := g.cfg.AwaitGateway(ctx); err != nil {
		return err
	}
	g.cfg.StartInformers() // of Namespaces
	client, err := g.cfg.Objects()
	if err != nil {
		return err
	}
	g.client = client
	factory := dynamicinformer.NewDynamicSharedInformerFactory(client, 0)
	kept, missing := map[string]cache.Indexer{}, []string{}
	for _, resource := range g.resources {
		empty := gatewayKinds[resource]
		if there, err := g.served(ctx, resource); err != nil {
			return err
		} else if !there {
			missing = append(missing, resource)
			continue
		}
		informer := factory.ForResource(gatewayResource(resource)).Informer()
		err := informer.SetTransform(func(obj any) (any, error) { return typed(obj, empty) })
		if err == nil {
			_, err = informer.AddEventHandler(follow.Each(func(any) { changed() }))
		}
		if err != nil {
			return fmt.Errorf("watch %s: %w", resource, err)
		}
		kept[resource] = informer.GetIndexer()
	}
	ctx, cancel := context.WithCancel(ctx)
	factory.Start(ctx.Done())
	defer factory.Shutdown() // which waits for them
	defer cancel()
	for kind, ok := range factory.WaitForCacheSync(ctx.Done()) {
		if !ok {
			return fmt.Errorf("watch %s: %w", kind.Resource, context.Cause(ctx))
		}
	}
	// Their labels say which routes and ListenerSets are let in.
	unwatch, err := follow.Watch(ctx, g.cfg.Logger, follow.Handlers{g.cfg.Informers.Core().V1().Namespaces().Informer(): follow.Each(func(any) { changed() })})
	defer unwatch()
	if err != nil {
		return err
	}
	g.kept.Store(&kept)
	changed()
	for len(missing) > 0 {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(lookAgain):
		}
		if there, err := g.served(ctx, missing[0]); err == nil && there {
			return errNewKind
		}
	}
	<-ctx.Done()
	return nil
}

// lookAgain is how often a kind is looked for that the cluster does not have: somebody has installed an older Gateway API, or the
// leader has not yet added what is new.
const lookAgain = time.Minute

var errNewKind = errors.New("the cluster has got a new kind")

// served tells whether the cluster has the kind in the version that is read here.
func (g *gateways) served(ctx context.Context, resource string) (bool, error) {
	_, err := g.client.Resource(gatewayResource(resource)).List(ctx, metav1.ListOptions{Limit: 1})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// typed makes the object of the API's type. Informers may call it on its own result.
func typed(obj any, empty func() runtime.Object) (any, error) {
	u, ok := obj.(*unstructured.Unstructured)
	if !ok {
		return obj, nil
	}
	out := empty()
	return out, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, out)
}

func listOf[T any](g *gateways, resource string) (out []T) {
	kept := g.kept.Load()
	if kept == nil {
		return nil
	}
	if (*kept)[resource] == nil {
		return nil // the cluster does not have the kind
	}
	for _, obj := range (*kept)[resource].List() {
		if o, ok := obj.(T); ok {
			out = append(out, o)
		}
	}
	return out
}

// ours are the Gateways of our classes. The class that is there from the start needs no object.
func (g *gateways) ours() []*gw.Gateway {
	classes := map[gw.ObjectName]bool{gateway.Class: true}
	for _, c := range listOf[*gw.GatewayClass](g, "gatewayclasses") {
		classes[gw.ObjectName(c.Name)] = c.Spec.ControllerName == gateway.Controller
	}
	return slices.DeleteFunc(listOf[*gw.Gateway](g, "gateways"), func(one *gw.Gateway) bool { return !classes[one.Spec.GatewayClassName] })
}

// merged are the Gateways of our classes with the ListenerSets that they let in.
func (g *gateways) merged() []gateway.Merged {
	return gateway.Merge(g.ours(), listOf[*gw.ListenerSet](g, "listenersets"), g.labels)
}

// listenerSets are those of our Gateways, and those whose Gateway does not exist.
func (g *gateways) listenerSets() []*gw.ListenerSet {
	theirs := map[gateway.Secret]bool{}
	for _, one := range listOf[*gw.Gateway](g, "gateways") {
		theirs[gateway.Secret{Namespace: one.Namespace, Name: one.Name}] = true
	}
	for _, one := range g.ours() {
		delete(theirs, gateway.Secret{Namespace: one.Namespace, Name: one.Name})
	}
	return slices.DeleteFunc(listOf[*gw.ListenerSet](g, "listenersets"), func(s *gw.ListenerSet) bool {
		of := gateway.ParentOf(s)
		return of == gateway.Secret{} || theirs[of]
	})
}

// labels are those of a Namespace.
func (g *gateways) labels(namespace string) map[string]string {
	ns, err := g.namespaces.Get(namespace)
	if err != nil {
		return nil
	}
	return ns.Labels
}

// followed tells whether there has been a Gateway.
func (g *gateways) followed() bool { return g.kept.Load() != nil }

func (g *gateways) any() bool { return len(g.ours()) > 0 }

// tls tells whether a Gateway has a certificate.
func (g *gateways) tls() bool {
	return slices.ContainsFunc(g.merged(), gateway.Merged.Certificates)
}

// authorities tells whether CA certificates are named: for backends or for clients.
func (g *gateways) authorities() bool {
	return len(listOf[*gw.BackendTLSPolicy](g, "backendtlspolicies")) > 0 ||
		slices.ContainsFunc(g.ours(), func(one *gw.Gateway) bool { return one.Spec.TLS != nil && one.Spec.TLS.Frontend != nil })
}

// resolve says what the Gateways come to. at are the peers' addresses and nodes the peers that live, for the status.
func (g *gateways) resolve(service func(namespace, name string) *corev1.Service, certificates *secrets, trusted *authorities, holders *hosts.Holders,
	at []networkingv1.IngressLoadBalancerIngress, nodes []*corev1.Node) gateway.Result {
	if !g.followed() {
		return gateway.Result{}
	}
	o := gateway.Objects{
		Gateways: g.ours(), ListenerSets: g.listenerSets(), Frontend: g.frontend(service, nodes), Grants: listOf[*gw.ReferenceGrant](g, "referencegrants"), Service: service,
		Policies: listOf[*gw.BackendTLSPolicy](g, "backendtlspolicies"), Authorities: trusted.read, HTTP: int32(g.cfg.HTTP), HTTPS: int32(g.cfg.HTTPS),
		ACME:        g.cfg.ACME.Directory != "",
		ByDNS:       g.cfg.ACME.DNS.Proves,
		Certificate: func(s gateway.Secret) error { return certificates.check(certRef{s.Namespace, s.Name}) },
		Namespace:   g.labels,
		Holders:     holders,
	}
	for _, r := range listOf[*gw.HTTPRoute](g, "httproutes") {
		o.Routes = append(o.Routes, &gateway.Route{HTTPRoute: r, Kind: gateway.KindHTTPRoute})
	}
	for _, r := range listOf[*gw.GRPCRoute](g, "grpcroutes") {
		o.Routes = append(o.Routes, gateway.FromGRPC(r))
	}
	for _, r := range listOf[*gw.TLSRoute](g, "tlsroutes") {
		o.Routes = append(o.Routes, gateway.FromTLS(r))
	}
	for _, a := range at {
		o.Addresses = append(o.Addresses, a.IP)
	}
	return gateway.Resolve(o)
}

// write writes the status of all objects that is not as it should be.
func (g *gateways) write(ctx context.Context, all gateway.Result) error {
	var errs []error
	for _, c := range listOf[*gw.GatewayClass](g, "gatewayclasses") {
		if c.Spec.ControllerName != gateway.Controller {
			continue
		}
		next := c.DeepCopy()
		next.Status.Conditions = gateway.Conditions(c.Status.Conditions, []metav1.Condition{{
			Type: string(gw.GatewayClassConditionStatusAccepted), Status: metav1.ConditionTrue, Reason: string(gw.GatewayClassReasonAccepted), ObservedGeneration: c.Generation,
		}})
		errs = append(errs, g.update(ctx, "gatewayclasses", c, next, equality.Semantic.DeepEqual(c.Status, next.Status)))
	}
	for _, s := range all.Gateways {
		next := s.Gateway.DeepCopy()
		next.Status = s.Status
		errs = append(errs, g.update(ctx, "gateways", s.Gateway, next, equality.Semantic.DeepEqual(s.Gateway.Status, next.Status)))
	}
	for _, s := range all.ListenerSets {
		next := &gw.ListenerSet{Status: s.Status}
		errs = append(errs, g.update(ctx, "listenersets", s.Set, next, equality.Semantic.DeepEqual(s.Set.Status, next.Status)))
	}
	for _, s := range all.Routes {
		status := gw.RouteStatus{Parents: append([]gw.RouteParentStatus{}, s.Parents...)}
		for _, p := range s.Route.Status.Parents { // other controllers have theirs
			if p.ControllerName != gateway.Controller {
				status.Parents = append(status.Parents, p)
			}
		}
		same := equality.Semantic.DeepEqual(s.Route.Status.RouteStatus, status)
		var next runtime.Object
		switch s.Route.Kind {
		case gateway.KindHTTPRoute:
			next = &gw.HTTPRoute{Status: gw.HTTPRouteStatus{RouteStatus: status}}
		case gateway.KindGRPCRoute:
			next = &gw.GRPCRoute{Status: gw.GRPCRouteStatus{RouteStatus: status}}
		case gateway.KindTLSRoute:
			next = &gw.TLSRoute{Status: gw.TLSRouteStatus{RouteStatus: status}}
		}
		errs = append(errs, g.update(ctx, strings.ToLower(string(s.Route.Kind))+"s", s.Route, next, same))
	}
	for _, s := range all.Policies {
		next := &gw.BackendTLSPolicy{Status: gw.PolicyStatus{Ancestors: append([]gw.PolicyAncestorStatus{}, s.Ancestors...)}}
		for _, a := range s.Policy.Status.Ancestors { // other controllers have theirs
			if a.ControllerName != gateway.Controller {
				next.Status.Ancestors = append(next.Status.Ancestors, a)
			}
		}
		errs = append(errs, g.update(ctx, "backendtlspolicies", s.Policy, next, equality.Semantic.DeepEqual(s.Policy.Status, next.Status)))
	}
	return errors.Join(errs...)
}

func (g *gateways) update(ctx context.Context, resource string, old metav1.Object, next runtime.Object, same bool) error {
	if same {
		return nil
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(next)
	if err != nil {
		return err
	}
	u := &unstructured.Unstructured{Object: map[string]any{"status": content["status"]}}
	u.SetAPIVersion(gw.GroupVersion.String())
	u.SetKind(kindOf(next))
	u.SetNamespace(old.GetNamespace())
	u.SetName(old.GetName())
	u.SetResourceVersion(old.GetResourceVersion())
	_, err = g.client.Resource(gatewayResource(resource)).Namespace(old.GetNamespace()).UpdateStatus(ctx, u, metav1.UpdateOptions{})
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
		return fmt.Errorf("write status of %s %s/%s: %w", resource, old.GetNamespace(), old.GetName(), err)
	}
	return nil
}

// kindOf is the name of a type, which is the kind's.
func kindOf(obj runtime.Object) string { return reflect.TypeOf(obj).Elem().Name() }
