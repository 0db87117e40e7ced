package gateway

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// Clients says which certificates clients have to show at a port.
type Clients struct {
	Authorities string // PEM, of those who have signed them
	Insecure    bool   // any certificate will do, and none too
}

// validationAt is what a Gateway wants of clients at a port; nil: nothing.
func validationAt(g *gw.Gateway, port gw.PortNumber) *gw.FrontendTLSValidation {
	if g.Spec.TLS == nil || g.Spec.TLS.Frontend == nil {
		return nil
	}
	f := g.Spec.TLS.Frontend
	if i := slices.IndexFunc(f.PerPort, func(p gw.TLSPortConfig) bool { return p.Port == port }); i >= 0 {
		return f.PerPort[i].TLS.Validation
	}
	return f.Default.Validation
}

// clients finds out who may connect to a listener at which TLS ends. Without any authority it is not served.
func (o Objects) clients(l *listener) {
	v := validationAt(l.gateway.Gateway, l.Port)
	if v == nil {
		return
	}
	if l.gateway.front == nil {
		l.accepted = wrong{gw.ListenerReasonUnsupportedValue, "spec.tls.frontend: client certificates are verified only " +
			"if the Gateway has an address of its own: run `rookery settings set load-balancer-addresses=FIRST-LAST`"}
		return
	}
	l.asks = &Clients{Insecure: v.Mode == gw.AllowInsecureFallback}
	for _, ref := range v.CACertificateRefs {
		at, pem := Secret{string(ptr.Deref(ref.Namespace, gw.Namespace(l.gateway.Namespace))), string(ref.Name)}, ""
		reason, err := gw.ListenerReasonInvalidCACertificateRef, error(nil)
		switch {
		case ref.Group != corev1.GroupName || ref.Kind != "ConfigMap":
			reason, err = gw.ListenerReasonInvalidCACertificateKind, fmt.Errorf("CA certificates must be in a ConfigMap, not in a %s",
				ref.Kind)
		case !o.granted(kindGateway, l.gateway.Namespace, "ConfigMap", at):
			reason, err = gw.ListenerReasonRefNotPermitted, fmt.Errorf("no ReferenceGrant in namespace %s lets this Gateway use the ConfigMap %s", at.Namespace, at.Name)
		default:
			pem, err = o.Authorities(at.Namespace, at.Name)
		}
		if err != nil {
			l.resolved = wrong{reason, err.Error()}
		}
		l.asks.Authorities += pem
	}
	if l.asks.Authorities == "" {
		l.accepted = wrong{gw.ListenerReasonNoValidCACertificate, "none of the CA certificates for clients can be loaded"}
	}
}

// insecure tells whether a listener takes clients whatever they show, though certificates are asked for.
func (g *gateway) insecure() bool {
	return slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.asks != nil && l.asks.Insecure })
}
