package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/published"
)

// The annotations of an Ingress that package ingress reads.
const (
	ownAnnotation   = "ingress.rookery.io/"
	nginxAnnotation = "nginx.ingress.kubernetes.io/"
)

// router becomes one Ingress: a router of Traefik's labels, or the hosts of x-rookery.
type router struct {
	service *service // that has the labels
	name    string   // Traefik's; "" for x-rookery
	key     string   // for findings
	matches []match
	// priority decides between routers that have the same request: the higher one gets it.
	priority int
	backend  backend
	// secure: it is for HTTPS only. plain: it is served without TLS too. toHTTPS: a middleware redirects to HTTPS.
	secure, plain, toHTTPS bool
	acme, withheld         bool
	middlewares            []*section // that have been applied
	annotations            map[string]string
	users                  string  // lines of htpasswd, if it asks for a password
	auth                   backend // the server of the project that it asks about each request; zero: none
}

// backend is a port of a pod.
type backend struct {
	pod  *pod
	port int32
}

// match is a host, "" for all, and a path.
type match struct {
	host, path string
	exact      bool
}

// ingresses makes an Ingress of each of Traefik's routers, and of each service with hosts in x-rookery. mappings
// are the ports that the project publishes.
func (t *translation) ingresses(mappings []mapping) {
	routers := t.traefikRouters()
	for _, s := range t.services() {
		if r := t.ownRouter(s); r != nil {
			routers = append(routers, r)
		}
	}
	routers = t.arbitrate(t.dropWithheld(routers))
	t.addBackends(routers)
	for _, r := range routers {
		t.addIngress(r)
	}
	if len(routers) > 0 {
		t.checkIngressPorts(routers[0], mappings)
	}
}

// ownRouter reads hosts, port and acme of x-rookery; nil: there are no hosts.
func (t *translation) ownRouter(s *service) *router {
	given, key := s.extension, s.key(extensionKey)
	if len(given.Hosts) == 0 {
		if given.Port != 0 || given.ACME {
			t.refuse(key, "port and acme belong to hosts, and there are none: add hosts, such as [app.home.arpa]")
		}
		return nil
	}
	r := &router{service: s, key: key + ".hosts", secure: true, acme: given.ACME, annotations: map[string]string{}}
	for _, host := range given.Hosts {
		host, err := hostName(host, true)
		if err != nil {
			t.refuse(r.key, "%v", err)
			return nil
		}
		r.matches = append(r.matches, match{host: host, path: "/"})
	}
	r.backend = backend{s.pod, int32(given.Port)}
	if given.Port == 0 {
		r.backend.port = t.defaultPort(s, r.key, "set x-rookery.port")
	}
	return r
}

// hostName is the name as an Ingress has it.
func hostName(text string, wildcard bool) (string, error) {
	host := strings.TrimSuffix(strings.ToLower(strings.TrimSpace(text)), ".")
	name := host
	if wildcard {
		name = strings.TrimPrefix(host, "*.")
	}
	if len(validation.IsDNS1123Subdomain(name)) > 0 || strings.Trim(name, "0123456789.") == "" {
		return "", fmt.Errorf("%q is not a host name such as app.home.arpa; is a variable not set?", text)
	}
	return host, nil
}

// exposedPorts are the TCP ports that the service or its image names.
func (t *translation) exposedPorts(s *service) []int32 {
	ports := slices.Clone(t.site.Images[s.Name].Ports)
	for _, entry := range s.Ports {
		if strings.EqualFold(cmp.Or(entry.Protocol, "tcp"), "tcp") {
			ports = append(ports, int32(entry.Target))
		}
	}
	for _, entry := range s.Expose {
		numbers, protocol, _ := strings.Cut(entry, "/")
		first, _, _ := strings.Cut(numbers, "-")
		if port, err := strconv.ParseUint(first, 10, 16); err == nil && port > 0 && cmp.Or(protocol, "tcp") == "tcp" {
			ports = append(ports, int32(port))
		}
	}
	return ports
}

// defaultPort is the lowest TCP port that the service or its image names, as Traefik takes it.
func (t *translation) defaultPort(s *service, key, cure string) int32 {
	ports := t.exposedPorts(s)
	switch {
	case len(ports) > 0:
		return slices.Min(ports)
	case t.site.Images[s.Name].ID != "":
		t.refuse(key, "neither the service nor its image names a port for the requests: %s", cure)
	default:
		t.warn(key, "the ports of the image are not known, so requests go to port 80: %s", cure)
	}
	return 80
}

// addBackends adds a Service for each pod that gets requests. As with Traefik, only healthy pods do.
func (t *translation) addBackends(routers []*router) {
	for _, p := range t.pods {
		ports := map[int32]bool{}
		for _, r := range routers {
			for _, b := range []backend{r.backend, r.auth} {
				if b.pod == p {
					ports[b.port] = true
				}
			}
		}
		if len(ports) == 0 {
			continue
		}
		svc := &v1.Service{ObjectMeta: t.metaFor(p, t.serviceName(p, "http")), Spec: v1.ServiceSpec{Selector: p.selector()}}
		for _, port := range slices.Sorted(maps.Keys(ports)) {
			svc.Spec.Ports = append(svc.Spec.Ports, v1.ServicePort{
				Name: fmt.Sprint("tcp-", port), Protocol: v1.ProtocolTCP, Port: port, TargetPort: intstr.FromInt32(port),
			})
		}
		t.add(svc)
	}
}

func (t *translation) addIngress(r *router) {
	name := stableLabel(r.service.Name)
	if r.name != "" {
		name += "." + stableLabel(r.name)
	}
	ing := &networkingv1.Ingress{ObjectMeta: t.metaFor(r.service.pod, name)}
	ing.Annotations = r.annotations
	if r.users != "" {
		secret := &v1.Secret{ObjectMeta: t.metaFor(r.service.pod, name+".users")}
		secret.Data = map[string][]byte{"auth": []byte(r.users)}
		t.add(secret)
		ing.Annotations[nginxAnnotation+"auth-secret"] = secret.Name
	}
	if r.plain {
		ing.Annotations[ownAnnotation+"ssl-redirect"] = "false"
	} else if slices.ContainsFunc(r.matches, func(m match) bool { return m.host == "" }) {
		ing.Annotations[nginxAnnotation+"force-ssl-redirect"] = "true" // spec.tls does that for hosts only
	}
	if r.acme {
		ing.Annotations[ownAnnotation+"acme"] = "true"
	}
	for _, m := range r.matches {
		i := slices.IndexFunc(ing.Spec.Rules, func(rule networkingv1.IngressRule) bool { return rule.Host == m.host })
		if i < 0 {
			i, ing.Spec.Rules = len(ing.Spec.Rules), append(ing.Spec.Rules, networkingv1.IngressRule{Host: m.host})
			ing.Spec.Rules[i].HTTP = &networkingv1.HTTPIngressRuleValue{}
			ing.Spec.TLS = append(ing.Spec.TLS, r.tls(m.host)...)
		}
		ing.Spec.Rules[i].HTTP.Paths = append(ing.Spec.Rules[i].HTTP.Paths, t.ingressPath(r, m))
	}
	t.add(ing)
}

// tls asks for a certificate for the host. Without a Secret it is one of the LAN's CA.
func (r *router) tls(host string) []networkingv1.IngressTLS {
	if host == "" {
		return nil
	}
	entry := networkingv1.IngressTLS{Hosts: []string{host}}
	if r.acme { // routers of one host share it
		entry.SecretName = "tls-" + stableLabel(host)
	}
	return []networkingv1.IngressTLS{entry}
}

func (t *translation) ingressPath(r *router, m match) networkingv1.HTTPIngressPath {
	kind := networkingv1.PathTypePrefix
	switch {
	case m.exact:
		kind = networkingv1.PathTypeExact
	case m.path != "/" && r.protected(): // so that /admin protects /admin.php too, as in Traefik
		kind = networkingv1.PathTypeImplementationSpecific
	}
	to := &networkingv1.IngressServiceBackend{Name: t.serviceName(r.backend.pod, "http")}
	to.Port.Number = r.backend.port
	return networkingv1.HTTPIngressPath{Path: m.path, PathType: &kind, Backend: networkingv1.IngressBackend{Service: to}}
}

// checkIngressPorts refuses ports of the project that the Ingress of r needs.
func (t *translation) checkIngressPorts(r *router, mappings []mapping) {
	needed := []published.Port{published.One(v1.ProtocolTCP, 80), published.One(v1.ProtocolTCP, 443)}
	if peers := slices.Sorted(maps.Keys(t.site.Ports)); len(peers) > 0 {
		needed = t.site.Ports[peers[0]].Ingress
	}
	for _, m := range mappings {
		switch both, clash := m.host.OverlapAny(needed); {
		case !clash:
		case isTraefik(m.service):
			t.refuse(m.service.key("ports"), "%s is needed by Rookery's Ingress, which serves the traefik.* labels in "+
				"Traefik's place: remove the service %s", both, m.service.Name)
		default:
			t.refuse(m.service.key("ports"), "%s is needed by the Ingress for %s: %s; or give this service a host name "+
				"too, with x-rookery: {hosts: [NAME]}", both, r.key, m.cure())
		}
	}
}
