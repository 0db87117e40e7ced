package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	networkingv1beta1 "k8s.io/api/networking/v1beta1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/published"
)

// maxPublished bounds the ports of one Service, a range counted as one. Each is a chain on every peer.
const maxPublished = 1000

// validatePorts refuses a Service that takes a port of the peers from the cluster or from another namespace. A clash
// inside a namespace is only warned of: a port may be on its way from one Service to another.
func (p *holders) validatePorts(ctx context.Context, a admission.Attributes, svc, old *corev1.Service) error {
	if published.Is(svc) && len(svc.Spec.Ports) > maxPublished {
		return admission.NewForbidden(a, fmt.Errorf("it publishes more than %d ports: make ranges of them with the "+
			"annotation %s", maxPublished, published.RangesAnnotation))
	}
	ports, err := published.Of(svc)
	if err != nil {
		return admission.NewForbidden(a, err)
	}
	had, _ := published.Of(old) // with an error it had none
	added := without(ports, had)
	nodePorts := without(published.NodePorts(svc), published.NodePorts(old))
	if len(added)+len(nodePorts) == 0 {
		return nil
	}
	h, err := p.look(ctx, a.GetNamespace())
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(h.services, func(s corev1.Service) bool {
		return s.Namespace == h.namespace && s.Name == svc.Name
	})
	if err := refuseNodePorts(nodePorts, others); err != nil {
		return admission.NewForbidden(a, err)
	}
	if len(added) == 0 {
		return nil
	}
	// As for a peer's address in externalIPs. Who has a port also gets what the peers' own programs send to localhost.
	if more := h.allowed.Lacks(added); len(more) > 0 && !h.shared[metav1.NamespaceSystem] && !p.cfg.isAdministrator(ctx, a) {
		return notAllowed(a, fmt.Errorf("only an administrator may open %s on the peers: use an Ingress "+
			"(in a Compose file: x-rookery: {hosts: [NAME]}); or an administrator can allow it: "+
			"`rookery annotate --overwrite namespace %s %s=%s`",
			more, h.namespace, published.AllowAnnotation, slices.Concat(h.allowed, more)))
	}
	claims, err := p.portClaims(ctx, added, others)
	if err != nil {
		return err
	}
	return judgePorts(ctx, a, added, claims)
}

// validateAllowance lets only those allow a port who may publish it themselves.
func (p *holders) validateAllowance(ctx context.Context, a admission.Attributes, namespace *core.Namespace) error {
	var had published.Allowance
	if old, ok := a.GetOldObject().(*core.Namespace); ok && old != nil {
		had = allowanceOf(old.Annotations)
	}
	if more := had.Lacks(allowanceOf(namespace.Annotations)); len(more) > 0 && !p.cfg.isAdministrator(ctx, a) {
		return notAllowed(a, fmt.Errorf("only an administrator may allow %s: ask one to set the annotation %s",
			more, published.AllowAnnotation))
	}
	return nil
}

func allowanceOf(annotations map[string]string) published.Allowance {
	allowed, _ := published.ParseAllowance(annotations[published.AllowAnnotation]) // its writer gets a warning
	return allowed
}

// without are the ports that lie within none of had.
func without(ports, had []published.Port) []published.Port {
	return slices.DeleteFunc(slices.Clone(ports), func(port published.Port) bool {
		return slices.ContainsFunc(had, func(h published.Port) bool {
			both, ok := port.Overlap(h)
			return ok && both == port
		})
	})
}

func refuseNodePorts(nodePorts []published.Port, services []corev1.Service) error {
	for i := range services {
		ports, _ := published.Of(&services[i]) // with an error it has none
		for _, port := range nodePorts {
			if _, clash := port.OverlapAny(ports); clash {
				return fmt.Errorf("the node port %s is published by the Service %s/%s: name another nodePort; or, "+
					"if it was assigned automatically, try again", port, services[i].Namespace, services[i].Name)
			}
		}
	}
	return nil
}

// portClaim is somebody's ports on the peers.
type portClaim struct {
	ports     []published.Port
	namespace string // "": the cluster's own
	whose     string // follows "PORT is"
	cure      string // beside another port; may be empty
}

// portClaims are all that may have one of the wanted ports.
func (p *holders) portClaims(ctx context.Context, wanted []published.Port, services []corev1.Service) ([]portClaim, error) {
	var all []portClaim
	for setting, ports := range p.cfg.Site.Own {
		all = append(all, portClaim{ports, "", "Rookery's own", "; or change the setting " + setting + " on every peer"})
	}
	for i := range services {
		s := &services[i]
		ports, _ := published.Of(s) // with an error it has none
		name := "the Service " + s.Namespace + "/" + s.Name
		all = append(all, portClaim{ports, s.Namespace, "published by " + name, ""},
			portClaim{published.NodePorts(s), s.Namespace, "a node port of " + name, "; or give that another nodePort"})
	}
	pods, err := p.cfg.Client.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list pods to see who has a host port: %w", err)
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		if ports := published.HostPorts(pod); len(ports) > 0 {
			all = append(all, portClaim{ports, pod.Namespace, "a hostPort of the pod " + pod.Namespace + "/" + pod.Name, ""})
		}
	}
	for _, port := range wanted {
		if _, clash := port.OverlapAny(p.cfg.Site.Ingress); clash {
			more, err := p.proxyClaims(ctx)
			return append(all, more...), err
		}
	}
	return all, nil
}

// proxyClaims are those for whom the peers open the ports of Ingresses.
func (p *holders) proxyClaims(ctx context.Context) (all []portClaim, err error) {
	const move = "; or move the proxy with the settings ingress-http and ingress-https"
	ingresses, err := p.servedIngresses(ctx)
	if err != nil {
		return nil, err
	}
	for _, ing := range ingresses {
		all = append(all, portClaim{p.cfg.Site.Ingress, ing.Namespace,
			"needed by the Ingress " + ing.Namespace + "/" + ing.Name,
			"; or give this application a host name on the Ingress too (in a Compose file: x-rookery: {hosts: [NAME]})" +
				move + ". If this is your own Traefik, take that project down, and bring it up after this one"})
	}
	if len(all) > 0 {
		return all, nil
	}
	// Listing Gateways would load their definitions. The peers say that they serve some.
	nodes, err := p.cfg.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Nodes to see whether they serve Gateways: %w", err)
	}
	serves := func(n corev1.Node) bool {
		ready := func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		}
		return n.Annotations[p.cfg.Site.IngressAnnotation] != "" && slices.ContainsFunc(n.Status.Conditions, ready)
	}
	if slices.ContainsFunc(nodes.Items, serves) {
		all = append(all, portClaim{p.cfg.Site.Ingress, "", "open for a Gateway, or for an Ingress that has just gone", move})
	}
	return all, nil
}

func judgePorts(ctx context.Context, a admission.Attributes, wanted []published.Port, claims []portClaim) error {
	for _, claim := range claims {
		for _, port := range wanted {
			both, clash := port.OverlapAny(claim.ports)
			if clash && claim.namespace != a.GetNamespace() {
				return admission.NewForbidden(a, fmt.Errorf("%s is %s: publish another port%s", both, claim.whose, claim.cure))
			}
			if clash {
				warning.AddWarning(ctx, "", fmt.Sprintf("%s is also %s: only one of the two gets it while both exist",
					both, claim.whose))
				break
			}
		}
	}
	return nil
}

// servedIngresses are those for which the peers open their ports.
func (p *holders) servedIngresses(ctx context.Context) ([]networkingv1.Ingress, error) {
	api := p.cfg.Client.NetworkingV1()
	ingresses, err := api.Ingresses("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Ingresses to see whether their ports are open: %w", err)
	}
	classes, err := api.IngressClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list IngressClasses to see whether their ports are open: %w", err)
	}
	return slices.DeleteFunc(ingresses.Items, func(ing networkingv1.Ingress) bool {
		name := ptr.Deref(ing.Spec.IngressClassName, ing.Annotations[networkingv1beta1.AnnotationIngressClass])
		return !p.serves(classes.Items, name)
	}), nil
}

// serves tells whether the peers serve Ingresses of the named class; "" is the default one.
func (p *holders) serves(classes []networkingv1.IngressClass, name string) bool {
	return slices.ContainsFunc(classes, func(c networkingv1.IngressClass) bool {
		isDefault := c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
		return c.Spec.Controller == p.cfg.Site.IngressController && (c.Name == name || name == "" && isDefault)
	})
}

// warnOfPorts tells who creates an Ingress that a Service has published one of its ports first. It may work at the other.
func (p *holders) warnOfPorts(ctx context.Context, created bool) error {
	if !created || len(p.cfg.Site.Ingress) == 0 {
		return nil
	}
	services, err := p.cfg.Client.CoreV1().Services("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list Services to see who has the ports of Ingresses: %w", err)
	}
	for i := range services.Items {
		s := &services.Items[i]
		ports, _ := published.Of(s) // with an error it has none
		for _, port := range p.cfg.Site.Ingress {
			if both, clash := port.OverlapAny(ports); clash {
				warning.AddWarning(ctx, "", fmt.Sprintf("%s is published by the Service %s/%s, so Rookery serves no "+
					"Ingress there: publish another port in that Service; or change the settings ingress-http and "+
					"ingress-https", both, s.Namespace, s.Name))
			}
		}
	}
	return nil
}

// notAllowed is a refusal with the cause [published.NotAllowed].
func notAllowed(a admission.Attributes, why error) error {
	err := admission.NewForbidden(a, why)
	if refusal, is := errors.AsType[*apierrors.StatusError](err); is && refusal.ErrStatus.Details != nil {
		refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: published.NotAllowed}}
	}
	return err
}
