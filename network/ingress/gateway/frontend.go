package gateway

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// Frontend is where a Gateway with an address of its own is reached.
type Frontend struct {
	Service   string            // that has the address, NAMESPACE/NAME
	Addresses []string          // none yet, or refused
	Ports     map[int32]uint16  // of the peers, by those of the Gateway
	Open      func(uint16) bool // whether a peer has such a port open
	Foreign   bool              // the Service is somebody else's
}

// Service is the one through which a Gateway gets an address: the peers' ports are its node ports. Its name and labels are
// those of GEP-1762. nil: no listener can be served.
func Service(g Merged) *corev1.Service {
	svc := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: g.Namespace, Name: serviceName(g.Gateway), Labels: map[string]string{gw.GatewayNameLabelKey: g.Name}, Annotations: map[string]string{},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(g.Gateway, schema.GroupVersionKind{Group: gw.GroupName, Version: gw.GroupVersion.Version, Kind: kindGateway})},
		},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, IPFamilyPolicy: ptr.To(corev1.IPFamilyPolicyPreferDualStack)},
	}
	if len(g.Name) > validation.LabelValueMaxLength {
		svc.Labels[gw.GatewayNameLabelKey] = svc.Name
	}
	if i := g.Spec.Infrastructure; i != nil {
		for k, v := range i.Labels {
			svc.Labels[string(k)] = string(v)
		}
		for k, v := range i.Annotations {
			svc.Annotations[string(k)] = string(v)
		}
	}
	if wanted := wantedAddresses(g.Gateway); len(wanted) > 0 {
		svc.Spec.LoadBalancerIP = wanted[0]
	}
	ports := map[int32]bool{}
	for _, l := range g.members() {
		if protocolProblem(l.Listener) == "" {
			ports[l.Port] = true
		}
	}
	for _, port := range slices.Sorted(maps.Keys(ports)) {
		svc.Spec.Ports = append(svc.Spec.Ports, corev1.ServicePort{Name: fmt.Sprintf("tcp-%d", port), Protocol: corev1.ProtocolTCP, Port: port})
	}
	if len(ports) == 0 {
		return nil
	}
	return svc
}

func serviceName(g *gw.Gateway) string {
	name := g.Name + "-" + string(g.Spec.GatewayClassName)
	if len(validation.IsDNS1035Label(name)) == 0 {
		return name
	}
	h := fnv.New64a()
	h.Write([]byte(name))
	return fmt.Sprintf("gateway-%x", h.Sum64())
}

// FrontendOf reads what became of the Service; nil stands for none.
func FrontendOf(g *gw.Gateway, svc *corev1.Service) Frontend {
	f := Frontend{Service: g.Namespace + "/" + serviceName(g), Ports: map[int32]uint16{}}
	if f.Foreign = svc != nil && !metav1.IsControlledBy(svc, g); svc == nil || f.Foreign {
		return f
	}
	for _, in := range svc.Status.LoadBalancer.Ingress {
		f.Addresses = append(f.Addresses, in.IP)
	}
	for _, p := range svc.Spec.Ports {
		f.Ports[p.Port] = uint16(p.NodePort)
	}
	return f
}

// wantedAddresses are those that a Gateway asks for by name.
func wantedAddresses(g *gw.Gateway) (out []string) {
	for _, a := range g.Spec.Addresses {
		if ptr.Deref(a.Type, gw.IPAddressType) == gw.IPAddressType && a.Value != "" {
			out = append(out, strings.ToLower(a.Value))
		}
	}
	return out
}

// Door is a port of the peers that leads to one port of one Gateway.
type Door struct {
	Gateway   string // NAMESPACE/NAME
	Port      int32  // that clients connect to
	TLS       bool
	Clients   *Clients            // nil: they show no certificates
	Listeners map[string]Listener // by host name; "" for all, "*.example.com" for those below
}

// Listener is one behind a door.
type Listener struct {
	Certificate Secret // the zero value: none
	Raw         bool   // it is for connections of TLSRoutes
}

// doors are those of a Gateway with an address of its own, by the peers' port.
func (g *gateway) doors(into map[uint16]*Door) {
	for _, l := range g.listeners {
		if l.door == 0 || !l.served() {
			continue
		}
		d := into[l.door]
		if d == nil {
			d = &Door{Gateway: g.Namespace + "/" + g.Name, Port: l.Port, TLS: l.Protocol != gw.HTTPProtocolType, Listeners: map[string]Listener{}}
			into[l.door] = d
		}
		if l.asks != nil { // as all do that have this port, and where TLS ends
			d.Clients = l.asks
		}
		d.Listeners[l.host()] = Listener{l.secret, l.Protocol == gw.TLSProtocolType}
	}
}

func (g *gateway) service() string {
	if g.front == nil {
		return ""
	}
	return g.front.Service
}
