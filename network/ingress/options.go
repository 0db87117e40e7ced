package ingress

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/internal/duration"
	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
)

// The annotations of an Ingress that are ours; package annotations has those of others.
const (
	annotationRedirect = "ingress.rookery.io/ssl-redirect"     // "false": hosts with TLS answer without it too
	annotationTimeout  = "ingress.rookery.io/timeout"          // a duration such as 5m; 0 is none
	annotationMaxBody  = "ingress.rookery.io/max-body-size"    // a quantity such as 10Mi; 0 is no bound
	annotationProtocol = "ingress.rookery.io/backend-protocol" // http, https (any certificate) or h2c
	annotationRelay    = "ingress.rookery.io/auth-relay"       // "true": clients get the answers of auth-url but 2xx
)

// protocol is how an endpoint is spoken to.
type protocol string

const (
	protocolHTTP  protocol = "http"
	protocolHTTPS protocol = "https" // of whatever certificate: pods' certificates are nobody's
	protocolH2C   protocol = "h2c"   // HTTP/2 without TLS, as gRPC has it
)

// options are what an Ingress's annotations say.
type options struct {
	redirect bool
	timeout  time.Duration // until the answer begins; 0: none
	whole    time.Duration // until it has ended; 0: none
	maxBody  int64         // 0: no bound
	protocol protocol      // "": as the Service's port says
	force    bool          // redirect also where no TLS is asked for
	rewrite  annotations.Rewrite
	guard    guard

	extras   bool // it has a sign-in, headers or a cookie: see [handler.withExtras]
	headers  []annotations.Header
	cookie   *annotations.Cookie
	affinity *affinity // what cookie comes to for the route's backend
}

// take sets what other controllers' annotations ask for.
func (o *options) take(ing *networkingv1.Ingress, wants annotations.Wants) {
	o.force, o.redirect, o.rewrite = wants.TLS, !wants.Plain, wants.Rewrite
	o.guard = guard{allow: wants.Allow, deny: wants.Deny, either: wants.Any}
	if wants.Users.Secret != "" {
		o.guard.login = login{certRef{ing.Namespace, wants.Users.Secret}, wants.Users.Map}
		o.guard.realm = cmp.Or(wants.Users.Realm, ing.Name)
	}
	if wants.Auth != nil {
		o.guard.auth = &authServer{Auth: wants.Auth, namespace: ing.Namespace, ingress: ing.Name, name: wants.Auth.Host}
	}
	o.protocol, o.maxBody = cmp.Or(protocol(wants.Protocol), o.protocol), ptr.Deref(wants.MaxBody, o.maxBody)
	// One timeout stands for both, and that for sending must not shorten the wait for the response.
	o.timeout = ptr.Deref(wants.Timeout, max(o.timeout, ptr.Deref(wants.SendTimeout, 0)))
	o.headers, o.cookie = wants.Headers, wants.Cookie
	o.extras = wants.Auth != nil || len(o.headers) > 0 || o.cookie != nil
}

// parseOptions returns the options, and what of the annotations cannot be read: there
// the default holds. What protects the Ingress and cannot be honoured keeps everybody out.
func parseOptions(ing *networkingv1.Ingress, o options) (options, []error) {
	wants, errs := annotations.Read(ing.Namespace, ing.Annotations)
	o.take(ing, wants)
	o.guard.refused = len(errs) > 0
	for i, err := range errs {
		errs[i] = refusal(err)
	}
	read := func(name string, parse func(string) error) {
		if text, ok := ing.Annotations[name]; ok {
			if err := parse(text); err != nil {
				errs = append(errs, fmt.Errorf("annotation %s: %w", name, err))
			}
		}
	}
	read(annotationRedirect, func(s string) error {
		on, err := strconv.ParseBool(s)
		if err != nil {
			return fmt.Errorf("%q is not true or false", s)
		}
		o.redirect, o.force = on, on && o.force
		return nil
	})
	read(annotationRelay, func(s string) error {
		if s != "true" && s != "false" {
			return fmt.Errorf("%q is not true or false", s)
		}
		if o.guard.auth != nil {
			o.guard.auth.relay = s == "true"
		}
		return nil
	})
	read(annotationACME, func(s string) error {
		if s != "true" && s != "false" {
			return fmt.Errorf("%q is not true or false", s)
		}
		return nil
	})
	read(annotationTimeout, func(s string) error {
		d, err := duration.Parse(s)
		if err != nil {
			return fmt.Errorf("%q is not a duration such as 30s or 5m", s)
		}
		o.timeout = d
		return nil
	})
	read(annotationMaxBody, func(s string) error {
		size, err := ParseSize(s)
		if err == nil {
			o.maxBody = size
		}
		return err
	})
	read(annotationProtocol, func(s string) error {
		switch p := protocol(s); p {
		case protocolHTTP, protocolHTTPS, protocolH2C:
			o.protocol = p
			return nil
		}
		return fmt.Errorf("%q: use http, https or h2c", s)
	})
	return o, errs
}

// ParseSize reads a bound for bodies, in bytes. It refuses nginx's "100m", which is a tenth of a byte in Kubernetes.
func ParseSize(text string) (int64, error) {
	q, err := resource.ParseQuantity(text)
	if err != nil || q.Sign() < 0 || strings.HasSuffix(text, "m") {
		return 0, fmt.Errorf("%q is not a size such as 100Mi", text)
	}
	return q.Value(), nil
}
