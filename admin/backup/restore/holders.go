package restore

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sharing"
)

// warnOfHolders notes the hosts, addresses and ports of new objects that others have got since the backup was made. The
// first holder keeps them, and a restored object comes last. If that cannot be found out, the restore still goes on.
func (p *planner) warnOfHolders(ctx context.Context) {
	for _, s := range p.plan.Steps {
		var taken []string
		var err error
		switch {
		case s.Action != Create:
		case kindOf(s.old) == kindIngress && p.TakenHosts != nil:
			ing := &networkingv1.Ingress{}
			if err = runtime.DefaultUnstructuredConverter.FromUnstructured(s.old.Object, ing); err == nil {
				taken, err = p.TakenHosts(ctx, ing)
			}
		case kindOf(s.old) == kindService:
			service := &v1.Service{}
			if err = runtime.DefaultUnstructuredConverter.FromUnstructured(s.old.Object, service); err == nil {
				taken, err = p.takenAddresses(ctx, service)
			}
		}
		if err != nil {
			taken = append(taken, fmt.Sprintf("cannot check whether another namespace has its hosts or addresses: %v", err))
		}
		for _, text := range taken {
			p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf("%s %s: %s", s.Kind, s.Name, text))
		}
	}
}

// takenAddresses says which load balancer addresses, externalIPs and published ports of a saved Service it will not
// get back.
func (p *planner) takenAddresses(ctx context.Context, saved *v1.Service) (taken []string, err error) {
	addrs := outerAddresses(saved)
	if len(addrs) == 0 && !published.Is(saved) {
		return nil, nil
	}
	live, err := p.Client.CoreV1().Services("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list Services: %w", err)
	}
	for _, addr := range addrs {
		for _, holder := range live.Items {
			if !slices.Contains(outerAddresses(&holder), addr) {
				continue
			}
			why, err := p.whyTaken(ctx, addr, saved, &holder)
			if err != nil {
				return taken, err
			}
			if why != "" {
				taken = append(taken, fmt.Sprintf("the address %s belongs to Service %s/%s now, %s",
					addr, holder.Namespace, holder.Name, why))
				break
			}
		}
	}
	return append(taken, takenPorts(saved, live.Items)...), nil
}

// takenPorts says which published ports of a saved Service other namespaces publish.
func takenPorts(saved *v1.Service, live []v1.Service) (taken []string) {
	ports, _ := published.Of(saved) // with an error it has none
	for _, holder := range live {
		theirs, _ := published.Of(&holder)
		for _, port := range ports {
			if both, clash := port.OverlapAny(theirs); clash && holder.Namespace != saved.Namespace {
				taken = append(taken, fmt.Sprintf("%s is published by Service %s/%s now, so this one will be refused: "+
					"free the port first", both, holder.Namespace, holder.Name))
			}
		}
	}
	return taken
}

// whyTaken says what becomes of a Service whose address another one has; "": they can have it together.
func (p *planner) whyTaken(ctx context.Context, addr netip.Addr, saved, holder *v1.Service) (string, error) {
	external := slices.Contains(parseAddresses(saved.Spec.ExternalIPs), addr)
	outcome := "so this one gets no address"
	switch {
	case external:
		outcome = "so this one will be refused"
	case !asksFor(saved, addr):
		return "so this one gets another address", nil
	}
	if holder.Namespace != saved.Namespace {
		ns, err := p.Client.CoreV1().Namespaces().Get(ctx, holder.Namespace, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return "", fmt.Errorf("read namespace %s: %w", holder.Namespace, err)
		}
		if err != nil || !sharing.Allows(ns.Annotations, saved.Namespace) {
			return outcome + "; if their ports differ, " + sharing.Cure(holder.Namespace, saved.Namespace), nil
		}
	}
	for _, port := range saved.Spec.Ports {
		same := func(p v1.ServicePort) bool { return p.Port == port.Port && p.Protocol == port.Protocol }
		if slices.ContainsFunc(holder.Spec.Ports, same) {
			return fmt.Sprintf("with the same port %d, %s", port.Port, outcome), nil
		}
	}
	if !external && !asksFor(holder, addr) && !slices.Contains(parseAddresses(holder.Spec.ExternalIPs), addr) {
		return outcome + "; to share it, set the same loadBalancerIP there", nil
	}
	return "", nil
}

// outerAddresses are those at which a Service is reached from outside: its load balancer's, and its externalIPs.
func outerAddresses(s *v1.Service) []netip.Addr {
	texts := slices.Clone(s.Spec.ExternalIPs)
	for _, in := range s.Status.LoadBalancer.Ingress {
		if !published.Is(s) { // else it is a peer's own
			texts = append(texts, in.IP)
		}
	}
	addrs := parseAddresses(texts)
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// asksFor tells whether a Service names its load balancer address: in loadBalancerIP, or else in an annotation as
// MetalLB and its kin have them, alone or in a list.
func asksFor(s *v1.Service, addr netip.Addr) bool {
	texts := []string{s.Spec.LoadBalancerIP}
	if s.Spec.LoadBalancerIP == "" {
		for value := range maps.Values(s.Annotations) {
			texts = append(texts, strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(`[]", `, r) })...)
		}
	}
	return slices.Contains(parseAddresses(texts), addr)
}

// parseAddresses returns those of the texts that are IP addresses.
func parseAddresses(texts []string) (all []netip.Addr) {
	for _, text := range texts {
		if addr, err := netip.ParseAddr(text); err == nil {
			all = append(all, addr)
		}
	}
	return all
}
