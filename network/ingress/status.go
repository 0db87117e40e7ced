package ingress

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

// Status is the leader's work: the IngressClass, the addresses in Ingresses' status, and Events
// about what an Ingress asks for that cannot be had. It blocks until ctx ends. Changed is of cfg;
// cfg.Informers are a term's, which the caller closes.
func Status(ctx context.Context, cfg Config) error {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	endpoints := cfg.Informers.Discovery().V1().EndpointSlices()
	s := &status{cfg: cfg, kinds: newKinds(cfg.Informers), gateways: newGateways(cfg)}
	s.frontends = frontends{cfg, s.kinds, endpoints.Lister()}
	s.loop = follow.NewLoop(follow.Config{
		Apply: s.sync, Urgent: cfg.Changed, Settle: pace, RetryMin: again, RetryMax: again,
		Failed: func(err error, _ time.Duration) {
			cfg.Logger.Warn("status of Ingresses is not all written, trying again", "err", err)
		},
	})
	s.complaints = complaints{client: cfg.Client, kick: s.kick, known: map[string]*complaint{}}
	f := cfg.Informers
	nodes := f.Core().V1().Nodes()
	s.nodes = func() ([]*corev1.Node, error) { return nodes.Lister().List(labels.Everything()) }
	changed := follow.Each(s.kick)
	handlers := follow.Handlers{
		f.Networking().V1().Ingresses().Informer(): changed, f.Networking().V1().IngressClasses().Informer(): changed, f.Core().V1().Services().Informer(): changed,
		nodes.Informer(): cache.ResourceEventHandlerFuncs{AddFunc: s.kick, DeleteFunc: s.kick, UpdateFunc: func(old, obj any) {
			// Nodes are written for many reasons.
			a, b := old.(*corev1.Node), obj.(*corev1.Node)
			if a.Annotations[PortsAnnotation] != b.Annotations[PortsAnnotation] || a.Annotations[GatewayPortsAnnotation] != b.Annotations[GatewayPortsAnnotation] || !equality.Semantic.DeepEqual(a.Status.Addresses, b.Status.Addresses) {
				s.kick(obj)
			}
		}},
	}
	ours := func(obj any) {
		if slice, ok := obj.(*discoveryv1.EndpointSlice); ok && slice.Labels[discoveryv1.LabelManagedBy] == sliceManager {
			s.kick(obj)
		}
	}
	handlers[f.Networking().V1().NetworkPolicies().Informer()] = changed
	handlers[endpoints.Informer()] = cache.ResourceEventHandlerFuncs{UpdateFunc: func(_, obj any) { ours(obj) }, DeleteFunc: func(obj any) { ours(follow.Last(obj)) }}
	f.Start(ctx.Done())
	unwatch, err := follow.Watch(ctx, cfg.Logger, handlers)
	defer unwatch()
	if err != nil || ctx.Err() != nil {
		return err
	}
	if err := s.ensureClass(ctx); err != nil {
		return err
	}
	var following sync.WaitGroup
	following.Go(func() { s.gateways.run(ctx, func() { s.kick(nil) }) })
	defer following.Wait()
	defer cfg.Faults.set(s, nil)
	s.kick(nil)
	s.loop.Run(ctx)
	return nil
}

type status struct {
	cfg   Config
	kinds kinds
	// gateways are followed from the first one on.
	gateways  *gateways
	frontends frontends
	nodes     func() ([]*corev1.Node, error)
	loop      *follow.Loop
	// secrets are followed from the first Ingress that names one on.
	secrets     secrets
	authorities authorities
	logins      logins
	ledger      hostLedger
	complaints  complaints
	// nobody is since when no peer serves Ingresses though there are some; zero: one does.
	nobody time.Time
}

func (s *status) kick(any) { s.loop.Changed(pace) }

// nobodyFor is how long peers have to open their ports before it is told that none did.
const nobodyFor = 30 * time.Second

// ensureClass makes our IngressClass if there is none, the default one if no other is.
func (s *status) ensureClass(ctx context.Context) error {
	classes, err := s.kinds.classes.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list ingress classes: %w", err)
	}
	class := &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: ClassName}, Spec: networkingv1.IngressClassSpec{Controller: ControllerName}}
	isDefault := func(c *networkingv1.IngressClass) bool {
		return c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
	}
	if !slices.ContainsFunc(classes, isDefault) {
		class.Annotations = map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}
	}
	if slices.ContainsFunc(classes, func(c *networkingv1.IngressClass) bool { return c.Spec.Controller == ControllerName }) {
		return nil
	}
	_, err = s.cfg.Client.NetworkingV1().IngressClasses().Create(ctx, class, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("make ingress class: %w", err)
	}
	return nil
}

func (s *status) sync(ctx context.Context, _ bool) error {
	all, err := s.kinds.ours()
	if err == nil {
		err = s.ledger.follow(ctx, s.cfg, func() { s.kick(nil) })
	}
	if err != nil {
		return err
	}
	nodes, err := s.nodes()
	if err != nil {
		return fmt.Errorf("list nodes: %w", err)
	}
	var errs []error
	whole := s.gateways.whole(ctx) // before they are resolved
	if s.gateways.followed() {
		errs = append(errs, s.frontends.ensure(ctx, s.gateways.merged(), nodes))
	}
	nodes = slices.DeleteFunc(nodes, func(n *corev1.Node) bool { return !s.cfg.Alive(n.Name) })
	want := s.addresses(nodes)
	if s.gateways.tls() {
		s.secrets.follow(ctx, s.cfg.Client, func() { s.kick(nil) })
	}
	if s.gateways.authorities() {
		s.authorities.follow(ctx, s.cfg.Client, func() { s.kick(nil) })
	}
	holders := s.ledger.holders(all)
	rules := s.gateways.resolve(s.kinds.service, &s.secrets, &s.authorities, holders, want, nodes)
	// The ledger comes first: a status that is written changes the resourceVersion that orders new claims.
	unrecorded := s.ledger.record(ctx, s.cfg, append(claimsOf(all), rules.Claims.Seen...), whole)
	errs = append(errs, unrecorded, s.gateways.write(ctx, rules), s.writeAddresses(ctx, all, want))
	faults := faultsOf(s.problems(ctx, all, holders, len(want)))
	for _, r := range rules.Claims.Refused {
		faults = append(faults, Fault{Object: r.Of, Message: r.Err.Error()})
	}
	s.cfg.Faults.set(s, append(slices.Clip(faults), ledgerFaults(unrecorded)...))
	return errors.Join(append(errs, s.complaints.update(ctx, append(faults, remarks(all)...)))...)
}

func (s *status) writeAddresses(ctx context.Context, all []*networkingv1.Ingress, want []networkingv1.IngressLoadBalancerIngress) error {
	var errs []error
	for _, ing := range all {
		if equality.Semantic.DeepEqual(ing.Status.LoadBalancer.Ingress, want) {
			continue
		}
		next := ing.DeepCopy()
		next.Status.LoadBalancer.Ingress = want
		if _, err := s.cfg.Client.NetworkingV1().Ingresses(ing.Namespace).UpdateStatus(ctx, next, metav1.UpdateOptions{}); err != nil && !apierrors.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("write status of %s/%s: %w", ing.Namespace, ing.Name, err))
		}
	}
	return errors.Join(errs...)
}

// certificates tells which Secrets that Ingresses name hold no certificate.
func (s *status) certificates(ctx context.Context, all []*networkingv1.Ingress) (problems []problem) {
	named := map[certRef][]*networkingv1.Ingress{}
	refs := map[certRef]bool{}
	for _, ing := range all {
		if s.cfg.ACME.Directory != "" && ing.Annotations[annotationACME] == "true" {
			continue // it comes with the certificate, and Certificates tells why not
		}
		for _, t := range ing.Spec.TLS {
			if ref := (certRef{ing.Namespace, t.SecretName}); t.SecretName != "" && !slices.Contains(named[ref], ing) {
				named[ref], refs[ref] = append(named[ref], ing), true
			}
		}
	}
	if len(refs) == 0 {
		return nil
	}
	s.secrets.follow(ctx, s.cfg.Client, func() { s.kick(nil) })
	for ref, held := range s.secrets.read(refs) {
		for _, ing := range named[ref] {
			if held.err != nil {
				problems = append(problems, problem{ing, unusable(ing, held.err)})
			} else if host := uncovered(ing, ref.name, held.cert.Leaf); host != "" {
				problems = append(problems, problem{ing, fmt.Sprintf("the certificate of Secret %s is not for %s, so clients refuse it", ref.name, host)})
			}
		}
	}
	return problems
}

// unusable describes a Secret of an Ingress that holds no certificate, and for which none is ordered.
func unusable(ing *networkingv1.Ingress, why error) string {
	text := why.Error() + "; clients are shown a certificate of the LAN's or the cluster's CA"
	if ing.Annotations[annotationACME] == "true" {
		text += ". None is ordered by ACME: " + gateway.NoIssuer
	}
	return text
}

// uncovered is a host for which an Ingress names a Secret whose certificate lacks it; empty if there is none.
func uncovered(ing *networkingv1.Ingress, secret string, leaf *x509.Certificate) string {
	for _, t := range ing.Spec.TLS {
		for _, host := range t.Hosts {
			if t.SecretName == secret && leaf != nil && leaf.VerifyHostname(strings.Replace(host, "*", "any", 1)) != nil {
				return host
			}
		}
	}
	return ""
}

// nobodyServes says that no peer has had a port open for a while.
func (s *status) nobodyServes(peers int) bool {
	switch {
	case peers > 0:
		s.nobody = time.Time{}
		return false
	case s.nobody.IsZero():
		s.nobody = time.Now()
		time.AfterFunc(nobodyFor, func() { s.kick(nil) })
	}
	return time.Since(s.nobody) >= nobodyFor
}

// addresses are the site's, else those of the peers that serve Ingresses, without hidden ones if there are others.
func (s *status) addresses(nodes []*corev1.Node) (out []networkingv1.IngressLoadBalancerIngress) {
	var hidden []networkingv1.IngressLoadBalancerIngress
	for _, n := range nodes {
		if n.Annotations[PortsAnnotation] == "" {
			continue
		}
		to := &out
		if s.cfg.Hidden(n.Name) {
			to = &hidden
		}
		for _, a := range n.Status.Addresses {
			if a.Type == corev1.NodeInternalIP {
				*to = append(*to, networkingv1.IngressLoadBalancerIngress{IP: a.Address})
			}
		}
	}
	if len(out) == 0 {
		out = hidden
	}
	if len(out) > 0 && s.cfg.SiteAddresses != nil {
		var site []networkingv1.IngressLoadBalancerIngress
		for _, addr := range s.cfg.SiteAddresses() {
			site = append(site, networkingv1.IngressLoadBalancerIngress{IP: addr.String()})
		}
		if len(site) > 0 {
			return site
		}
	}
	slices.SortFunc(out, func(a, b networkingv1.IngressLoadBalancerIngress) int { return strings.Compare(a.IP, b.IP) })
	return out
}
