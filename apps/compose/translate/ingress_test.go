package translate

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
)

// withLabels is a project with the services web, which has these labels, and auth. In a label r. stands for
// traefik.http.routers., s. and m. for services and middlewares, and ' for a backtick.
func withLabels(labels ...string) string {
	text := "services:\n  auth: {image: x, container_name: authelia}\n  web:\n    image: x\n    expose: [3000]\n    labels:\n"
	long := map[string]string{"r.": "traefik.http.routers.", "s.": "traefik.http.services.", "m.": "traefik.http.middlewares."}
	for _, label := range labels {
		if prefix := long[label[:2]]; prefix != "" {
			label = prefix + label[2:]
		}
		text += fmt.Sprintf("      - %q\n", strings.ReplaceAll(label, "'", "`"))
	}
	return text
}

// routes are the rules of the plan's Ingresses, with what the proxy reads of their annotations.
func routes(o outcome) string {
	o.t.Helper()
	var all []string
	for _, ing := range objectsOf[*networkingv1.Ingress](o) {
		wants, refusals := annotations.Read(ing.Namespace, ing.Annotations)
		if unserved := annotations.Unserved(ing.Namespace, ing.Annotations); len(refusals)+len(unserved) > 0 {
			o.t.Errorf("the proxy would not serve %s: %v %v", ing.Name, refusals, unserved)
		}
		how := ""
		for _, c := range []struct {
			is   bool
			word string
		}{
			{ing.Annotations[ownAnnotation+"ssl-redirect"] == "false", "plain"}, {len(wants.Allow) > 0, "allow"},
			{wants.Users.Secret != "", "password"}, {wants.Auth != nil, "auth"}, {wants.Rewrite.Prefix, "strip"},
			{ing.Annotations[ownAnnotation+"acme"] == "true", "acme"}, {len(wants.Headers) > 0, "headers"},
			{wants.Cookie != nil, "sticky"},
		} {
			if c.is {
				how += " " + c.word
			}
		}
		for _, rule := range ing.Spec.Rules {
			for _, p := range rule.HTTP.Paths {
				kind := map[networkingv1.PathType]string{"Exact": "$", "ImplementationSpecific": "*"}[*p.PathType]
				all = append(all, fmt.Sprintf("%s%s%s:%d%s", rule.Host, p.Path, kind, p.Backend.Service.Port.Number, how))
				objectOf[*v1.Service](o, p.Backend.Service.Name)
			}
		}
	}
	return strings.Join(all, "; ")
}

const someUser = "ann:$$apr1$$H6uskkkW$$IgXLP6ewTrSuBkTrqE8wj/"

func TestTraefiksLabelsBecomeIngresses(t *testing.T) {
	const host = "r.a.rule=Host('a.example')"
	for name, c := range map[string]struct {
		labels []string
		want   string
	}{
		"a host":   {[]string{"traefik.enable=true", "traefik.docker.network=proxy", host}, "a.example/:3000 plain"},
		"disabled": {[]string{"traefik.enable=false", host}, ""},
		"a port and ACME": {[]string{host, "r.a.tls.certResolver=le", "s.x.loadBalancer.server.port=8080",
			"s.x.loadbalancer.sticky.cookie=true"}, "a.example/:8080 acme sticky"},
		"and, or": {[]string{"r.a.rule=(Host('A.example') || Host('b.example')) && (PathPrefix('/api') || Path('/x'))",
			"r.a.entrypoints=websecure"}, "a.example/api:3000; a.example/x$:3000; b.example/api:3000; b.example/x$:3000"},
		"no host":   {[]string{"r.a.rule=Path('/')"}, "/$:3000 plain"},
		"Traefik 2": {[]string{"r.a.rule=Host('a.example', 'b.example')", "r.a.tls=true"}, "a.example/:3000; b.example/:3000"},
		"a redirect beside TLS": {[]string{host, "r.a.entrypoints=http", "r.a.middlewares=to@docker",
			"m.to.redirectscheme.scheme=https", "r.b.rule=Host('a.example')", "r.b.tls=true"}, "a.example/:3000"},
		"a redirect of Traefik's own file": {[]string{host, "r.a.entrypoints=web", "r.a.middlewares=https@file",
			"r.b.rule=Host('a.example')", "r.b.tls=true"}, "a.example/:3000"},
		"a redirect alone opens nothing": {[]string{host, "r.a.entrypoints=web", "r.a.middlewares=to",
			"m.to.redirectscheme.scheme=https"}, ""},
		"HTTP beside TLS": {[]string{host, "r.a.entrypoints=web", "r.b.rule=Host('a.example')", "r.b.tls=true"},
			"a.example/:3000 plain"},
		"a protected path": {[]string{host, "r.b.rule=Host('a.example') && PathPrefix('/admin')", "r.b.middlewares=both",
			"m.both.chain.middlewares=users,lan", "m.users.basicauth.users=" + someUser, "m.users.basicauth.removeheader=true",
			"m.lan.ipwhitelist.sourcerange=192.168.1.0/24, 10.0.0.1"},
			"a.example/admin*:3000 plain allow password headers; a.example/:3000 plain"},
		"a prefix is stripped": {[]string{"r.a.rule=PathPrefix('/app')", "r.a.middlewares=s", "m.s.stripprefix.prefixes=/app"},
			"/app:3000 plain strip"},
		"forward auth": {[]string{host, "r.a.middlewares=f", "m.f.forwardauth.address=http://authelia:9091/api/verify?rd=x",
			"m.f.forwardauth.trustForwardHeader=true", "m.f.forwardauth.authResponseHeaders=Remote-User, Remote-Groups"},
			"a.example/:3000 plain auth"},
	} {
		t.Run(name, func(t *testing.T) {
			o := translated(t, withLabels(c.labels...))
			o.wantQuiet()
			if got := routes(o); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestWhatProtectsIsNeverDropped(t *testing.T) {
	const key = "services.web.labels.traefik.http."
	for _, c := range []struct {
		labels     []string
		path, text string
	}{
		{[]string{"r.a.middleware=x"}, "routers.a.middleware", "may protect"},
		{[]string{"r.b.rule=Host('b.example') && ClientIP('10.0.0.0/8')"}, "routers.b.rule", "ipallowlist"},
		{[]string{"r.b.rule=Host('b.example') && !PathPrefix('/admin')"}, "routers.b.rule", "for !"},
		{[]string{"r.b.rule=Host('')"}, "routers.b.rule", "is a variable not set?"},
		{[]string{"r.b.rule=Host(b.example"}, "routers.b.rule", "is not a rule"},
		{[]string{"r.a.middlewares=m", "m.m.plugin.crowdsec.enabled=true"}, "middlewares.m.plugin", "is not served"},
		{[]string{"r.a.middlewares=m", "m.m.basicauth.users=ann:/"}, "middlewares.m.basicauth.users", "$$"},
		{[]string{"r.a.middlewares=m", "m.m.ipallowlist.sourcerange="}, "middlewares.m.ipallowlist.sourcerange", "networks"},
		{[]string{"r.a.middlewares=m", "m.m.ipallowlist.sourcerange=::1", "m.m.ipallowlist.ipstrategy.depth=1"},
			"middlewares.m.ipallowlist.ipstrategy.depth", "may protect"},
		{[]string{"r.a.middlewares=m,n", "m.m.ipallowlist.sourcerange=::1", "m.n.ipallowlist.sourcerange=::2"},
			"middlewares.n.ipallowlist", "join the two"},
		{[]string{"r.a.middlewares=m", "m.m.forwardauth.address=http://sso:4181"}, "middlewares.m.forwardauth.address", "no service"},
		{[]string{"r.a.middlewares=m", "m.m.headers.customrequestheaders.x=a\"; allow all"},
			"middlewares.m.headers.customrequestheaders.x", "is not served"},
		{[]string{"r.a.middlewares="}, "routers.a.middlewares", "empty entry"},
		{[]string{"r.a.entrypoints="}, "routers.a.entrypoints", "empty entry"},
		{[]string{"r.a.middlewares=m,", "m.m.ipallowlist.sourcerange=::1"}, "routers.a.middlewares", "empty entry"},
		{[]string{"r.a.middlewares=m", "m.m.chain.middlewares="}, "middlewares.m.chain.middlewares", "empty entry"},
		{[]string{"r.a.middlewares=m", "m.m.chain.middlewares=m"}, "middlewares.m", "contains itself"},
		{[]string{"r.b.rule=PathPrefix('/admin')", "r.b.priority=100", "r.b.middlewares=m", "m.m.basicauth.users=" + someUser},
			"routers.b", "add Host(`a.example`)"},
	} {
		t.Run(c.path, func(t *testing.T) {
			labels := append([]string{"r.a.rule=Host('a.example')"}, c.labels...)
			translated(t, withLabels(labels...)).wantFinding(compose.Refusal, key+c.path, c.text)
		})
	}
}

func TestAnOpenRouterDoesNotGetWhatTraefikProtects(t *testing.T) {
	protected := []string{"r.a.rule=Host('a.example')", "r.a.middlewares=m", "m.m.basicauth.users=" + someUser}
	const open = "r.b.rule=Host('a.example') && PathPrefix('/x')"
	for want, labels := range map[string][]string{
		"a.example/:3000 plain password": {open, "r.a.priority=1000"},
		"a.example/:3000 password":       {open, "r.a.tls=true", "r.b.entrypoints=web"},
	} {
		o := translated(t, withLabels(append(labels, protected...)...))
		o.wantFinding(compose.Warning, "services.web.labels.traefik.http.routers.b", "router a")
		if got := routes(o); got != want {
			t.Errorf("%v: got %q, want %q", labels, got, want)
		}
		if got := string(objectOf[*v1.Secret](o, "web.a.users").Data["auth"]); !strings.HasPrefix(got, "ann:$apr1$H6u") {
			t.Errorf("the Secret has %q", got)
		}
	}
}

func TestHostsOfTheExtension(t *testing.T) {
	site := threePeers()
	site.Images = map[string]compose.Image{"a": {Reference: "x", Ports: []int32{2283, 9090}}, "c": {ID: "1", Reference: "x"}}
	o := translatedAt(t, site, `services:
  a: {image: x, x-rookery: {hosts: photos.home.arpa}}
  b: {image: x, x-rookery: {hosts: [b.example], port: 8080, acme: true}}
  c: {image: x, x-rookery: {hosts: [c.example]}}
  d: {image: x, x-rookery: {port: 80}}`)
	if got, want := routes(o), "photos.home.arpa/:2283; b.example/:8080 acme; c.example/:80"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if tls := objectOf[*networkingv1.Ingress](o, "b").Spec.TLS; len(tls) != 1 || tls[0].SecretName == "" {
		t.Errorf("ACME has no Secret for its certificate: %v", tls)
	}
	o.wantFinding(compose.Refusal, "services.c.x-rookery.hosts", "set x-rookery.port")
	o.wantFinding(compose.Refusal, "services.d.x-rookery", "add hosts")
}

func TestTheIngressNeedsItsPorts(t *testing.T) {
	o := translatedAt(t, siteWithHolders(), `services:
  proxy: {image: "traefik:v3", ports: ["80:80"]}
  old: {image: x, ports: ["443:443"]}
  web: {image: x, deploy: {labels: {traefik.http.routers.a.rule: "Host(\"a.example\")"}}, expose: [80]}`)
	o.wantFinding(compose.Refusal, "services.proxy.ports", "remove the service proxy")
	o.wantFinding(compose.Refusal, "services.old.ports", `"8443:443"`)
}

func TestAServiceThatReliesOnTraefiksDefaultRuleIsTold(t *testing.T) {
	o := translated(t, `services: {web: {image: x, labels: [traefik.enable=true]}}`)
	o.wantFinding(compose.Warning, "services.web.labels", "traefik.http.routers.web.rule")
}

func TestARedirectThatOnlyAddsASlashIsNoReasonToRefuse(t *testing.T) {
	for replacement, severity := range map[string]compose.Severity{"$$1/": compose.Warning, "/": compose.Refusal} {
		o := translated(t, withLabels("r.a.rule=Host('a.example')", "r.a.middlewares=m",
			"m.m.redirectregex.regex=(^.*/app$$)", "m.m.redirectregex.replacement="+replacement))
		o.wantFinding(severity, "services.web.labels.traefik.http.middlewares.m.redirectregex", "remove")
	}
}

func TestAHostThatNeedsTraefiksOwnConfigurationIsNotServed(t *testing.T) {
	for option, value := range map[string]string{
		"middlewares": "authelia@file", "tls.options": "mtls@file", "entrypoints": "internal", "service": "x@file",
	} {
		for rule, want := range map[string]string{"Host('a.example') && Path('/admin')": "b.example/:3000 plain", "Path('/admin')": ""} {
			o := translated(t, withLabels("r.a.rule="+rule, "r.a."+option+"="+value,
				"r.open.rule=Host('a.example') || Host('b.example')", "r.any.rule=PathPrefix('/')"))
			o.wantFinding(compose.Warning, "services.web.labels.traefik.http.routers.a."+option, "does not serve this router")
			o.wantFinding(compose.Warning, "services.web.labels.traefik.http.routers.open", "a.example/ either")
			if got := routes(o); got != want {
				t.Errorf("%s with %s: got %q, want %q", rule, option, got, want)
			}
		}
	}
}

func TestARouterWithoutARule(t *testing.T) {
	for label, severity := range map[string]compose.Severity{"r.a.tls=true": compose.Warning, "r.a.middlewares=m": compose.Refusal} {
		translated(t, withLabels(label)).wantFinding(severity, "services.web.labels.traefik.http.routers.a", " rule")
	}
}
