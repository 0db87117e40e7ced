package admission

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubernetes/pkg/apis/core"
	corev1conversion "k8s.io/kubernetes/pkg/apis/core/v1"
	"k8s.io/kubernetes/pkg/apis/networking"
	networkingv1conversion "k8s.io/kubernetes/pkg/apis/networking/v1"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sharing"
)

// holdersName refuses a Service or an Ingress that takes an address, a port or a name on the LAN from another namespace,
// or one of the site's own names.
// It looks only at what a write adds, so the first holder is the one who is stored, and what is shared already stays so.
const holdersName = "FirstHolder"

// Site is what the cluster itself holds on the network.
type Site struct {
	// Networks are those of pods and Services, and the other addresses that the cluster translates for pods.
	Networks []netip.Prefix
	// Peers are the ports of Rookery at each address of each peer, and of the site. It is called concurrently. nil: there
	// are none.
	Peers func() ([]netip.AddrPort, error)
	// Own are the ports that the daemon has on every peer, by the setting that moves them.
	Own map[string][]published.Port
	// Ingress are the ports that it has while IngressController serves an Ingress.
	Ingress           []published.Port
	IngressController string
	// IngressAnnotation is on a Node while its peer has them open, for Gateways too.
	IngressAnnotation string
	// TakenHosts says, for a person, which hosts of an Ingress other namespaces hold. nil: that is not asked.
	TakenHosts func(context.Context, kubernetes.Interface, *networkingv1.Ingress) ([]string, error)
	// Names are the site's own host names and addresses, in lower case. It is called concurrently. nil: there are none.
	Names func() ([]string, error)
	// LANZone is the DNS zone in which the LAN finds Services and Ingresses; "": there is none.
	LANZone string
}

// holders asks the API instead of informers, which may lag: few writes add an address or a name.
type holders struct {
	*admission.Handler
	cfg  Config
	zone string // with a dot before, and none behind
}

func newHolders(cfg Config) *holders {
	p := &holders{Handler: admission.NewHandler(admission.Create, admission.Update), cfg: cfg}
	if zone := strings.ToLower(strings.Trim(cfg.Site.LANZone, ".")); zone != "" {
		p.zone = "." + zone
	}
	return p
}

// Validate implements admission.ValidationInterface.
func (p *holders) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if namespace, ok := a.GetObject().(*core.Namespace); ok { // its subresources write annotations too
		return p.validateAllowance(ctx, a, namespace)
	}
	if a.GetSubresource() != "" {
		return nil
	}
	if err := p.cfg.validateSiteNames(ctx, a); err != nil {
		return err
	}
	switch obj := a.GetObject().(type) {
	case *core.Service:
		var svc, old corev1.Service
		err := corev1conversion.Convert_core_Service_To_v1_Service(obj, &svc, nil)
		if was, ok := a.GetOldObject().(*core.Service); ok && err == nil {
			err = corev1conversion.Convert_core_Service_To_v1_Service(was, &old, nil)
		}
		if err != nil {
			return fmt.Errorf("convert the Service: %w", err)
		}
		if err := p.validateAddresses(ctx, a, &svc, &old); err != nil {
			return err
		}
		if err := p.validatePorts(ctx, a, &svc, &old); err != nil {
			return err
		}
		return p.warnOfName(ctx, &svc, &old)
	case *networking.Ingress:
		old, _ := a.GetOldObject().(*networking.Ingress)
		if err := p.warnOfPorts(ctx, old == nil); err != nil {
			return err
		}
		added := slices.DeleteFunc(hostsOf(obj), func(host string) bool { return slices.Contains(hostsOf(old), host) })
		if len(added) > 0 {
			p.warnOfHosts(ctx, obj)
		}
		return p.validateHosts(ctx, a, slices.DeleteFunc(added, func(host string) bool {
			return p.zone == "" || !strings.HasSuffix(host, p.zone)
		}))
	}
	return nil
}

// warnOfHosts tells who writes an Ingress of the hosts that it will not get. It refuses nothing: the Ingress gets them
// when their holder lets go.
func (p *holders) warnOfHosts(ctx context.Context, obj *networking.Ingress) {
	if p.cfg.Site.TakenHosts == nil {
		return
	}
	var ing networkingv1.Ingress
	var taken []string
	err := networkingv1conversion.Convert_networking_Ingress_To_v1_Ingress(obj, &ing, nil)
	if err == nil {
		taken, err = p.cfg.Site.TakenHosts(ctx, p.cfg.Client, &ing)
	}
	if err != nil {
		taken = []string{"cannot check whether another namespace has its hosts: " + err.Error()}
	}
	for _, text := range taken {
		warning.AddWarning(ctx, "", text)
	}
}

func hostsOf(ing *networking.Ingress) (hosts []string) {
	if ing == nil {
		return nil
	}
	for _, rule := range ing.Spec.Rules {
		hosts = append(hosts, rule.Host)
	}
	return hosts
}

// look reads what the other namespaces hold, and whom they share with.
func (p *holders) look(ctx context.Context, namespace string) (held, error) {
	services, err := p.cfg.Client.CoreV1().Services("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return held{}, fmt.Errorf("list Services to see who has an address or a name: %w", err)
	}
	namespaces, err := p.cfg.Client.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return held{}, fmt.Errorf("list namespaces to see who shares: %w", err)
	}
	h := held{namespace: namespace, services: services.Items, shared: map[string]bool{namespace: true}, networks: p.cfg.Site.Networks}
	for _, ns := range namespaces.Items {
		h.shared[ns.Name] = h.shared[ns.Name] || sharing.Allows(ns.Annotations, namespace)
		if ns.Name == namespace {
			h.allowed = allowanceOf(ns.Annotations)
		}
	}
	if p.cfg.Site.Peers != nil {
		h.peers, err = p.cfg.Site.Peers()
	}
	return h, err
}

func (p *holders) validateAddresses(ctx context.Context, a admission.Attributes, svc, old *corev1.Service) error {
	added := addedFrontends(svc, old)
	if len(added) == 0 {
		return nil
	}
	if len(added) > maxFrontends {
		return admission.NewForbidden(a, fmt.Errorf("it adds more than %d pairs of an external address and a port: use fewer externalIPs", maxFrontends))
	}
	h, err := p.look(ctx, a.GetNamespace())
	if err != nil {
		return err
	}
	if len(svc.Spec.ExternalIPs) > 0 {
		pods, err := p.cfg.Client.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
		if err != nil {
			return fmt.Errorf("list pods to see who has an address on the LAN: %w", err)
		}
		h.pods = pods.Items
	}
	h.administrator = !h.shared[metav1.NamespaceSystem] && p.cfg.isAdministrator(ctx, a)
	if err := h.refuseFrontends(added, old); err != nil {
		return admission.NewForbidden(a, err)
	}
	return nil
}

// isAdministrator tells whether who writes could have kube-system share with the namespace, and so need not.
// An error is a no.
func (c Config) isAdministrator(ctx context.Context, a admission.Attributes) bool {
	decision, _, _ := c.Authorizer.Authorize(ctx, authorizer.AttributesRecord{
		User: a.GetUserInfo(), Verb: "update", APIVersion: "v1", Resource: "namespaces", Name: metav1.NamespaceSystem, ResourceRequest: true,
	})
	return decision == authorizer.DecisionAllow
}

func (p *holders) validateHosts(ctx context.Context, a admission.Attributes, added []string) error {
	if len(added) == 0 {
		return nil
	}
	h, err := p.look(ctx, a.GetNamespace())
	if err != nil {
		return err
	}
	if err := h.refuseHosts(added, p.zone); err != nil {
		return admission.NewForbidden(a, err)
	}
	return nil
}

// warnOfName tells who opens a Service to the LAN that an Ingress of another namespace has its name there. The Service
// works without it.
func (p *holders) warnOfName(ctx context.Context, svc, old *corev1.Service) error {
	if p.zone == "" || !onLAN(svc) || onLAN(old) {
		return nil
	}
	ingresses, err := p.cfg.Client.NetworkingV1().Ingresses("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list Ingresses to see who has the Service's name on the LAN: %w", err)
	}
	for _, ing := range ingresses.Items {
		takes := func(rule networkingv1.IngressRule) bool { return slices.Contains(lanHosts(svc, p.zone), rule.Host) }
		if ing.Namespace != svc.Namespace && slices.ContainsFunc(ing.Spec.Rules, takes) {
			warning.AddWarning(ctx, "", fmt.Sprintf("on the LAN, the name %s leads to an Ingress of the namespace %s, which had it first: "+
				"use the Service's address, or give it another name", lanHosts(svc, p.zone)[0], ing.Namespace))
			break
		}
	}
	return nil
}
