package ingress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

// sliceManager is who manages the EndpointSlices of Gateways' Services.
const sliceManager = "gateway.rookery.io"

// frontends are, for the leader, the Services through which Gateways have addresses of their own. Their endpoints are the
// peers, each of which prefers itself, so that the proxy sees who the client is.
type frontends struct {
	cfg    Config
	kinds  kinds
	slices discoverylisters.EndpointSliceLister
}

// ensure makes what the Gateways need, and takes away what they do not need any more.
func (f frontends) ensure(ctx context.Context, all []gateway.Merged, nodes []*corev1.Node) error {
	var errs []error
	wanted := map[string]bool{}
	for _, g := range all {
		svc := gateway.Service(g)
		if svc == nil || f.cfg.BalancerClass == "" {
			continue
		}
		wanted[svc.Namespace+"/"+svc.Name], svc.Spec.LoadBalancerClass = true, &f.cfg.BalancerClass
		have, err := f.service(ctx, svc)
		if err == nil && have != nil {
			err = f.endpoints(ctx, have, nodes)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("address of Gateway %s/%s: %w", g.Namespace, g.Name, err))
		}
	}
	for _, obj := range f.kinds.services.List() {
		svc, ok := obj.(*corev1.Service)
		if !ok || wanted[svc.Namespace+"/"+svc.Name] || svc.DeletionTimestamp != nil || !isFrontend(svc) {
			continue
		}
		uid := svc.UID
		err := f.cfg.Client.CoreV1().Services(svc.Namespace).Delete(ctx, svc.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}})
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			errs = append(errs, fmt.Errorf("delete Service %s/%s: %w", svc.Namespace, svc.Name, err))
		}
	}
	return errors.Join(errs...)
}

// isFrontend tells whether a Service is one that ensure has made.
func isFrontend(svc *corev1.Service) bool {
	owner := metav1.GetControllerOfNoCopy(svc)
	return svc.Annotations[gatewayAnnotation] != "" && owner != nil && owner.Kind == "Gateway" && strings.HasPrefix(owner.APIVersion, gw.GroupName+"/")
}

// gatewayAnnotation is on the Services that are made for Gateways.
const gatewayAnnotation = "gateway.rookery.io/gateway"

// service brings the Service to what is wanted. nil: it has just been made or changed, and comes again; or it is somebody
// else's, which the Gateway's status says.
func (f frontends) service(ctx context.Context, want *corev1.Service) (*corev1.Service, error) {
	want.Annotations[gatewayAnnotation] = want.OwnerReferences[0].Name
	client := f.cfg.Client.CoreV1().Services(want.Namespace)
	have := f.kinds.service(want.Namespace, want.Name)
	if have == nil {
		_, err := client.Create(ctx, want, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			err = nil // and is about to be seen
		}
		return nil, err
	}
	if owner := metav1.GetControllerOfNoCopy(have); owner == nil || owner.UID != want.OwnerReferences[0].UID {
		return nil, nil
	}
	next := have.DeepCopy()
	if next.Labels == nil {
		next.Labels = map[string]string{}
	}
	if next.Annotations == nil {
		next.Annotations = map[string]string{}
	}
	maps.Copy(next.Labels, want.Labels)
	maps.Copy(next.Annotations, want.Annotations)
	next.Spec.LoadBalancerIP, next.Spec.Ports = want.Spec.LoadBalancerIP, want.Spec.Ports
	for i := range next.Spec.Ports {
		p := &next.Spec.Ports[i]
		if j := slices.IndexFunc(have.Spec.Ports, func(o corev1.ServicePort) bool { return o.Port == p.Port }); j >= 0 {
			*p = have.Spec.Ports[j] // with its node port
		}
	}
	if equality.Semantic.DeepEqual(have, next) {
		return have, nil
	}
	_, err := client.Update(ctx, next, metav1.UpdateOptions{})
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		err = nil // it has changed, and so it comes again
	}
	return nil, err
}

// endpoints writes the EndpointSlices, one of each IP family and port: the peers that have it open. A listener that cannot be
// served, because its certificate is missing perhaps, so keeps nobody from the others.
func (f frontends) endpoints(ctx context.Context, svc *corev1.Service, nodes []*corev1.Node) error {
	var errs []error
	client, wanted := f.cfg.Client.DiscoveryV1().EndpointSlices(svc.Namespace), map[string]bool{}
	note := func(err error) {
		if err != nil && !apierrors.IsAlreadyExists(err) && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
			errs = append(errs, err)
		}
	}
	for _, family := range svc.Spec.IPFamilies {
		for _, port := range svc.Spec.Ports {
			want := sliceOf(svc, family, port, nodes)
			wanted[want.Name] = true
			have, err := f.slices.EndpointSlices(want.Namespace).Get(want.Name)
			switch {
			case err != nil:
				_, err = client.Create(ctx, want, metav1.CreateOptions{})
			case equality.Semantic.DeepEqual(have.Endpoints, want.Endpoints) && equality.Semantic.DeepEqual(have.Ports, want.Ports):
			default:
				want.ResourceVersion = have.ResourceVersion
				_, err = client.Update(ctx, want, metav1.UpdateOptions{})
			}
			note(err)
		}
	}
	all, err := f.slices.EndpointSlices(svc.Namespace).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: svc.Name, discoveryv1.LabelManagedBy: sliceManager}))
	note(err)
	for _, have := range all {
		if !wanted[have.Name] {
			note(client.Delete(ctx, have.Name, metav1.DeleteOptions{}))
		}
	}
	return errors.Join(errs...)
}

func sliceOf(svc *corev1.Service, family corev1.IPFamily, port corev1.ServicePort, nodes []*corev1.Node) *discoveryv1.EndpointSlice {
	out := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: svc.Namespace, Name: fmt.Sprintf("%s-%s-%d", svc.Name, strings.ToLower(string(family)), port.Port),
			Labels:          map[string]string{discoveryv1.LabelServiceName: svc.Name, discoveryv1.LabelManagedBy: sliceManager},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(svc, corev1.SchemeGroupVersion.WithKind("Service"))},
		},
		AddressType: discoveryv1.AddressType(family),
		Ports:       []discoveryv1.EndpointPort{{Name: &port.Name, Protocol: ptr.To(corev1.ProtocolTCP), Port: &port.NodePort}},
	}
	nodes = slices.SortedFunc(slices.Values(nodes), func(a, b *corev1.Node) int { return strings.Compare(a.Name, b.Name) })
	for _, n := range nodes {
		if !opened(n, port.NodePort) {
			continue
		}
		for _, a := range n.Status.Addresses {
			if ip, err := netip.ParseAddr(a.Address); err != nil || a.Type != corev1.NodeInternalIP || ip.Is4() != (family == corev1.IPv4Protocol) {
				continue
			}
			out.Endpoints = append(out.Endpoints, discoveryv1.Endpoint{
				Addresses: []string{a.Address}, NodeName: &n.Name, Conditions: discoveryv1.EndpointConditions{Ready: new(true)},
				Hints: &discoveryv1.EndpointHints{ForNodes: []discoveryv1.ForNode{{Name: n.Name}}},
			})
			break
		}
	}
	return out
}

// opened tells whether a peer has a port open that a Gateway's Service leads to.
func opened(n *corev1.Node, port int32) bool {
	return slices.Contains(strings.Split(n.Annotations[GatewayPortsAnnotation], ","), strconv.Itoa(int(port)))
}

// frontend is where a Gateway is reached. nodes are those that live.
func (g *gateways) frontend(service func(namespace, name string) *corev1.Service, nodes []*corev1.Node) func(gateway.Merged) gateway.Frontend {
	if g.cfg.BalancerClass == "" {
		return nil
	}
	return func(one gateway.Merged) gateway.Frontend {
		svc := gateway.Service(one)
		if svc != nil {
			svc = service(svc.Namespace, svc.Name)
		}
		f := gateway.FrontendOf(one.Gateway, svc)
		f.Open = func(port uint16) bool {
			return slices.ContainsFunc(nodes, func(n *corev1.Node) bool { return opened(n, int32(port)) })
		}
		return f
	}
}
