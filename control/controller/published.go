package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/internal/private"
)

// runPublished lists the site's addresses, or else the peers', in the status of Services with published ports, for
// people and for DNS. The ports do not wait for it: each peer opens them by the Service's spec.
func runPublished(ctx context.Context, e *env) error {
	services, nodes := e.Core().V1().Services(), e.Core().V1().Nodes()
	w := newWaker()
	if err := errors.Join(w.on(services.Informer()), w.on(nodes.Informer())); err != nil {
		return err
	}
	if err := e.synced(ctx, services.Informer(), nodes.Informer()); err != nil {
		return err
	}
	members, cancel := e.cfg.Members.Subscribe()
	defer cancel()
	e.loop(ctx, w, members, rareTick, func(ctx context.Context) error {
		all, err1 := services.Lister().List(labels.Everything())
		peers, err2 := nodes.Lister().List(labels.Everything())
		if err := errors.Join(err1, err2); err != nil {
			return fmt.Errorf("list services and nodes: %w", err)
		}
		var site []netip.Addr
		if e.cfg.SiteAddresses != nil {
			site = e.cfg.SiteAddresses()
		}
		var errs []error
		for _, s := range all {
			if published.Is(s) && s.DeletionTimestamp == nil {
				errs = append(errs, e.writePublished(ctx, s, publishedAt(s, peers, site...)))
			}
		}
		return errors.Join(errs...)
	})
	return nil
}

func (e *env) writePublished(ctx context.Context, s *corev1.Service, want []corev1.LoadBalancerIngress) error {
	if equality.Semantic.DeepEqual(s.Status.LoadBalancer.Ingress, want) {
		return nil
	}
	s = s.DeepCopy()
	s.Status.LoadBalancer.Ingress = want
	_, err := e.client.CoreV1().Services(s.Namespace).UpdateStatus(ctx, s, metav1.UpdateOptions{})
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) { // what has changed comes again
		return fmt.Errorf("write addresses of service %s/%s: %w", s.Namespace, s.Name, err)
	}
	return nil
}

// publishedAt is where the Service's ports answer. The mode Proxy says that these addresses are not its own.
func publishedAt(s *corev1.Service, nodes []*corev1.Node, site ...netip.Addr) (all []corev1.LoadBalancerIngress) {
	ports, err := published.Of(s)
	if err != nil || len(ports) == 0 {
		return nil
	}
	at := func(a netip.Addr) corev1.LoadBalancerIngress {
		return corev1.LoadBalancerIngress{IP: a.String(), IPMode: new(corev1.LoadBalancerIPModeProxy)}
	}
	only := ports[0].Addr
	switch {
	case only.IsLoopback(): // by name: the LAN's DNS would hand the address out
		return []corev1.LoadBalancerIngress{{Hostname: "localhost"}}
	case !ports[0].Everywhere():
		return []corev1.LoadBalancerIngress{at(only)}
	}
	fits := func(a netip.Addr) bool {
		return slices.Contains(s.Spec.IPFamilies, familyOf(a)) && (!only.IsValid() || only.Is4() == a.Is4())
	}
	for _, a := range site { // with the policy Local, its holder may have no pod
		if fits(a) && s.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal {
			all = append(all, at(a))
		}
	}
	if len(all) > 0 {
		return all
	}
	slices.SortFunc(nodes, func(a, b *corev1.Node) int { return cmp.Compare(a.Name, b.Name) })
	for _, node := range nodes {
		unreachable := func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown
		}
		for _, address := range node.Status.Addresses {
			a, err := netip.ParseAddr(address.Address)
			open := !private.IsPublic(a) || published.IsPublicOn(s, node.Name)
			if err == nil && address.Type == corev1.NodeInternalIP && fits(a) && open &&
				!slices.ContainsFunc(node.Status.Conditions, unreachable) {
				all = append(all, at(a))
			}
		}
	}
	return all
}
