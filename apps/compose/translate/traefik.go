package translate

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// section is the labels of one of Traefik's routers, services or middlewares, such as traefik.http.routers.web.*.
type section struct {
	service *service
	name    string
	key     string            // for findings
	values  map[string]string // by the rest of the label, in lower case
}

// traefik is the labels of a project. As in Traefik, a section can be named from any of its services.
type traefik struct {
	*translation
	routers, backends, middlewares []*section
	// unrouted are the services that enable Traefik, and define neither a router nor a middleware.
	unrouted []*service
}

// traefikRouters reads the traefik.* labels of all services, unless the user's own Traefik does that, from
// docker.sock or a proxy of it.
func (t *translation) traefikRouters() (all []*router) {
	if i := slices.IndexFunc(t.services(), isTraefik); i >= 0 && t.reachesSocket(t.services()[i]) {
		s := t.services()[i]
		t.note(s.key("image"), "it serves this project's traefik.* labels, so they give no Ingresses. "+
			"To have Rookery's Ingress serve all, on every peer, remove the service %s", s.Name)
		return nil
	}
	if t.leftToNeighbour() {
		return nil
	}
	labels := &traefik{translation: t}
	for _, s := range t.services() {
		labels.read(s)
	}
	for _, given := range labels.routers {
		if r := labels.router(given); r != nil {
			all = append(all, r)
		}
	}
	for _, s := range labels.unrouted {
		if len(s.extension.Hosts) == 0 && !slices.ContainsFunc(all, func(r *router) bool { return r.backend.pod == s.pod }) {
			t.warn(s.key("labels"), "it gets no host name, since Traefik's defaultRule is not known here: add the label "+
				"traefik.http.routers.%s.rule=Host(`app.home.arpa`)", s.Name)
		}
	}
	return all
}

// withhold is for a router that depends on a Traefik's configuration outside the project. Such a Traefik may serve it,
// so the project runs. The Ingress must not, nor let another router have its requests: see [translation.dropWithheld].
func (t *traefik) withhold(r *router, key, format string, args ...any) {
	t.withheld, r.withheld = append(t.withheld, r.matches...), true
	t.warn(key, "the Ingress does not serve this router, because "+format, args...)
}

func isTraefik(s *service) bool { return isTraefikImage(s.Image) }

func isTraefikImage(image string) bool { return path.Base(repository(image)) == "traefik" }

// read sorts the labels of a service into sections.
func (t *traefik) read(s *service) {
	values, places := map[string]string{}, map[string]string{}
	take := func(place string, labels types.Labels) {
		for _, label := range slices.Sorted(maps.Keys(labels)) {
			if rest, ok := strings.CutPrefix(strings.ToLower(strings.TrimSpace(label)), "traefik."); ok {
				values[rest], places[rest] = strings.TrimSpace(labels[label]), s.key(place)
			}
		}
	}
	if take("labels", s.Labels); s.Deploy != nil {
		take("deploy.labels", s.Deploy.Labels)
	}
	if enable, given := values["enable"]; given && !isTrue(enable) {
		return
	}
	kinds := map[string]*[]*section{"routers": &t.routers, "services": &t.backends, "middlewares": &t.middlewares}
	for _, label := range slices.Sorted(maps.Keys(values)) {
		switch parts := strings.SplitN(label, ".", 4); {
		case slices.Contains([]string{"enable", "docker", "swarm", "constraint-label", "tags"}, parts[0]):
		case parts[0] == "tcp" || parts[0] == "udp":
			t.warn(places[label], "Traefik's TCP and UDP routers are not served: publish the port with `ports`")
		case parts[0] == "http" && len(parts) == 4 && kinds[parts[1]] != nil:
			list := kinds[parts[1]]
			i := slices.IndexFunc(*list, func(c *section) bool { return c.service == s && c.name == parts[2] })
			if i < 0 {
				key := places[label] + ".traefik." + strings.Join(parts[:3], ".")
				i, *list = len(*list), append(*list, &section{s, parts[2], key, map[string]string{}})
			}
			(*list)[i].values[parts[3]] = values[label]
		case parts[0] == "http":
			t.refuse(places[label]+".traefik."+label, "Traefik has no such label, and it may be meant to restrict "+
				"access: write traefik.http.routers.NAME.…, .services.NAME.… or .middlewares.NAME.…")
		default:
			t.warn(places[label]+".traefik."+label, "has no effect: the labels traefik.http.* of Traefik 2 and 3 are "+
				"served; or use x-rookery: {hosts: [NAME]}")
		}
	}
	defines := func(c *section) bool { return c.service == s }
	if values["enable"] != "" && !isTraefik(s) && !slices.ContainsFunc(slices.Concat(t.routers, t.middlewares), defines) {
		t.unrouted = append(t.unrouted, s)
	}
}

func isTrue(text string) bool {
	on, err := strconv.ParseBool(text)
	return err == nil && on
}

// commaList splits the value of a label.
func commaList(text string) (all []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			all = append(all, item)
		}
	}
	return all
}

// restrictingList splits a label whose entries may restrict access. An empty entry, as an unset variable leaves it, is
// refused.
func (t *traefik) restrictingList(key string, values map[string]string, option string) []string {
	text, given := values[option]
	entries := commaList(text)
	if given && len(entries) <= strings.Count(text, ",") {
		t.refuse(key+"."+option, "%q has an empty entry, which may leave the service open to every client: set the "+
			"variable that it uses, or remove the entry", text)
	}
	return entries
}

// named finds the section that a label of the service names, its own first; nil: the project has none.
func named(all []*section, name string, s *service) (found *section) {
	name, provider, _ := strings.Cut(strings.ToLower(name), "@")
	if provider != "" && provider != "docker" && provider != "swarm" {
		return nil
	}
	for _, c := range all {
		if c.name == name && (found == nil || c.service == s) {
			found = c
		}
	}
	return found
}

// router reads one; nil: it gives no Ingress.
func (t *traefik) router(given *section) *router {
	r := &router{service: given.service, name: given.name, key: given.key, annotations: map[string]string{
		ownAnnotation + "timeout": "1h", // Traefik waits for a response without end, and long polls rely on it
	}}
	rule, target := given.values["rule"], strings.ToLower(given.values["service"])
	if strings.HasSuffix(target, "@internal") {
		t.warn(r.key, "is not served: %s is a part of Traefik; remove the router", target)
		return nil
	}
	matches, err := parseRule(rule)
	r.matches, r.priority = matches, len(rule)
	t.routerOptions(r, given.values)
	points := t.restrictingList(r.key, given.values, "entrypoints")
	middlewares := t.restrictingList(r.key, given.values, "middlewares")
	onlyHTTP := !r.secure && len(points) > 0 && !slices.ContainsFunc(points, secureEntryPoint)
	undefined := func(name string) bool { return named(t.middlewares, name, r.service) == nil }
	if onlyHTTP && slices.ContainsFunc(middlewares, undefined) && t.hasSecureRouter(matches) {
		// As a rule that is the redirect, defined beside Traefik itself. Whatever it is, this opens nothing.
		t.note(r.key, "is left out, since its middleware is not defined here: HTTP is redirected to HTTPS")
		return nil
	}
	t.applyMiddlewares(r, middlewares, nil)
	redirects := r.toHTTPS && !r.secure
	r.secure = r.secure || r.toHTTPS
	switch {
	case rule == "" && len(middlewares) == 0: // else its name may be a typing mistake for one that is to be protected
		t.warn(r.key, "is not served, since Traefik's defaultRule is not known here: give it a rule")
	case rule == "":
		t.refuse(r.key, "has no rule: add one, such as traefik.http.routers.%s.rule=Host(`app.home.arpa`)", r.name)
	case redirects && t.hasSecureRouter(matches): // its Ingress redirects
	case redirects && (err != nil || onlyHTTP):
		t.note(r.key, "only redirects, and is left out: the Ingress redirects to HTTPS each host whose router has TLS")
	case err != nil:
		t.refuse(r.key+".rule", "%v", err)
	case len(matches) == 0:
		t.warn(r.key+".rule", "no request matches it: join hosts with ||, not with &&")
	case t.routerBackend(r, target):
		return r
	}
	return nil
}

// hasSecureRouter tells whether a router with TLS has one of these hosts, so that their redirect needs no Ingress.
func (t *traefik) hasSecureRouter(matches []match) bool {
	return slices.ContainsFunc(t.routers, func(other *section) bool {
		theirs, _ := parseRule(other.values["rule"]) // that router's own turn tells of it
		return isSecure(other.values) && slices.ContainsFunc(theirs, func(o match) bool {
			return slices.ContainsFunc(matches, func(m match) bool { return m.host == o.host })
		})
	})
}

// secureEntryPoint tells whether an entry point has one of the customary names of that for HTTPS.
func secureEntryPoint(name string) bool {
	return slices.Contains([]string{"websecure", "web-secure", "web-secured", "https", "secure"}, plainLabel(name))
}

// knownEntryPoint tells whether it has one of those, or one of that for HTTP.
func knownEntryPoint(name string) bool {
	return secureEntryPoint(name) || slices.Contains([]string{"web", "http", "web-insecure", "insecure"}, plainLabel(name))
}

// isSecure tells whether a router is for HTTPS only.
func isSecure(values map[string]string) bool {
	for key, value := range values {
		if strings.HasPrefix(key, "tls.") || key == "tls" && (value == "" || isTrue(value)) {
			return true
		}
	}
	points := commaList(values["entrypoints"])
	return len(points) > 0 && !slices.ContainsFunc(points, func(name string) bool { return !secureEntryPoint(name) })
}

func (t *traefik) routerOptions(r *router, values map[string]string) {
	r.secure = isSecure(values)
	for option, value := range values {
		switch key := r.key + "." + option; {
		case slices.Contains([]string{"rule", "rulesyntax", "service", "middlewares", "tls"}, option),
			strings.HasPrefix(option, "observability."), option == "tls.options" && value == "default":
		case option == "tls.certresolver":
			r.acme = value != ""
		case strings.HasPrefix(option, "tls.domains"):
			t.warn(r.key+".tls.domains", "has no effect: each host of the rule gets a certificate of its own")
		case option == "priority":
			priority, err := strconv.Atoi(value)
			if r.priority = cmp.Or(priority, r.priority); err != nil {
				t.refuse(key, "%q is not a number", value)
			}
		case option == "entrypoints":
			points := commaList(value)
			if len(points) > 0 && !slices.ContainsFunc(points, knownEntryPoint) {
				t.withhold(r, key, "the entry point %q may be one that only some clients reach, and the Ingress has ports "+
					"for all: write web or websecure, with the middleware ipallowlist if need be", points[0])
			}
		case option == "tls.options":
			t.withhold(r, key, "these options are in Traefik's own configuration, and may protect the service: remove the label if "+
				"they do not")
		default:
			t.refuse(key, "is not served, and may protect the service: remove the label if it does not")
		}
	}
}

// routerBackend finds where the router's requests go: to Traefik's service of that name, or else to the only one that
// is defined beside the router.
func (t *traefik) routerBackend(r *router, name string) bool {
	own := slices.DeleteFunc(slices.Clone(t.backends), func(c *section) bool { return c.service != r.service })
	to := named(t.backends, name, r.service)
	switch {
	case to != nil:
	case name == "" && len(own) == 1:
		to = own[0]
	case name == "" && len(own) > 1:
		t.refuse(r.key, "there are several traefik.http.services beside it: name one with the label .service")
		return false
	case len(own) == 0 && !strings.HasSuffix(name, "@file"): // the one that Traefik makes for a container
		to = &section{service: r.service, name: r.name, key: r.key}
	default:
		t.withhold(r, r.key+".service", "no label of this project defines the service %q: add "+
			"traefik.http.services.NAME.loadbalancer.server.port, and name that one", name)
		return false
	}
	r.backend = backend{pod: to.service.pod}
	for option, value := range to.values {
		t.backendOption(r, to.key+"."+option, strings.TrimPrefix(option, "loadbalancer."), value)
	}
	if r.backend.port == 0 {
		cure := "add the label traefik.http.services." + to.name + ".loadbalancer.server.port"
		r.backend.port = t.defaultPort(to.service, r.key, cure)
	}
	return true
}

func (t *traefik) backendOption(r *router, key, option, value string) {
	switch group, _, _ := strings.Cut(option, "."); {
	case option == "server.port":
		port, err := strconv.ParseUint(value, 10, 16)
		if r.backend.port = max(int32(port), 1); err != nil || port == 0 {
			t.refuse(key, "%q is not a port from 1 to 65535", value)
		}
	case option == "server.scheme" && slices.Contains([]string{"http", "https", "h2c"}, value):
		r.annotations[ownAnnotation+"backend-protocol"] = value
	case option == "passhostheader" && isTrue(value), option == "sticky.cookie" && value == "false":
	case option == "sticky.cookie.name":
		r.annotations[nginxAnnotation+"session-cookie-name"] = value
		fallthrough
	case group == "sticky":
		r.annotations[nginxAnnotation+"affinity"] = "cookie"
	case group == "passhostheader", group == "healthcheck", group == "responseforwarding", group == "serverstransport",
		group == "strategy":
		t.warn(key, "has no effect: the Ingress passes each request on, with its Host, to a healthy pod")
	default:
		t.refuse(key, "%q cannot be served: name the container's port with loadbalancer.server.port, and http, https "+
			"or h2c with loadbalancer.server.scheme", value)
	}
}
