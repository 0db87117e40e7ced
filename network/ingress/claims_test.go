package ingress

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"

	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// in is an Ingress of a namespace, of a spec in which TO stands for a backend and ALL for a rule's one path.
func in(t *testing.T, namespace, name, spec string) *networkingv1.Ingress {
	spec = strings.ReplaceAll(spec, "ALL", "http: {paths: [{path: /, pathType: Prefix, backend: TO}]}")
	spec = strings.ReplaceAll(spec, "APP", "http: {paths: [{path: /app, pathType: Prefix, backend: TO}]}")
	ing := ingresses(t, "spec: {"+strings.ReplaceAll(spec, "TO", "{service: {name: web, port: {number: 80}}}")+"}")[0]
	ing.Namespace, ing.Name = namespace, name
	return ing
}

// The second Ingress is always the older object, as after an edit or with a clock that is behind.
func TestSecondNamespaceGetsNothingOfTheFirst(t *testing.T) {
	const tls = "tls: [{hosts: [%q], secretName: cert}]"
	for _, tt := range []struct {
		name, first, second, request string
		alone, shared                string // who answers, and whose certificate is shown
		told                         bool
	}{
		{"a path", "rules: [{host: a.org, ALL}]", "rules: [{host: a.org, APP}]", "a.org/app", "first ", "second ", true},
		{"the whole host", "rules: [{host: a.org, ALL}]", "rules: [{host: A.org, ALL}]", "a.org/", "first ", "second ", true},
		{"the host's default backend", "rules: [{host: a.org, APP}]", "defaultBackend: TO, rules: [{host: a.org}]", "a.org/", " ", "second ", true},
		{"a default backend", "rules: [{host: a.org, APP}]", "defaultBackend: TO", "a.org/", " ", "second ", false},
		{"a second default backend", "defaultBackend: TO", "defaultBackend: TO", "b.org/", "first ", "second ", true},
		{"a rule without a host", "rules: [{host: a.org, APP}]", "rules: [{ALL}]", "a.org/", " ", "second ", false},
		{"which has other hosts", "rules: [{host: a.org, APP}]", "rules: [{ALL}]", "b.org/", "second ", "second ", false},
		{"two without a host", "rules: [{ALL}]", "rules: [{APP}]", "b.org/app", "first ", "second ", true},
		{"a wildcard above", "rules: [{host: a.org, APP}]", `rules: [{host: "*.org", ALL}]`, "a.org/", " ", "second ", false},
		{"no host above a wildcard", `rules: [{host: "*.org", APP}]`, "rules: [{ALL}]", "a.org/", " ", "second ", false},
		{"a host below a wildcard", `rules: [{host: "*.org", ALL}]`, "rules: [{host: a.org, ALL}]", "a.org/", "first ", "second ", true},
		{"a certificate", "rules: [{host: a.org, ALL}]", fmt.Sprintf(tls, "a.org"), "a.org/", "first ", "first second", true},
		{"a wildcard certificate", "rules: [{host: a.org, ALL}]", fmt.Sprintf(tls, "*.org"), "a.org/", "first ", "first second", false},
		{"a certificate for all", "rules: [{host: a.org, ALL}]", "rules: [{ALL}], tls: [{secretName: cert}]", "a.org/", "first ", "first second", false},
		{"copies of a wildcard certificate", "rules: [{host: a.org, ALL}], " + fmt.Sprintf(tls, "*.org"),
			"rules: [{host: b.org, ALL}], " + fmt.Sprintf(tls, "*.org"), "b.org/", "second second", "second second", false},
	} {
		all := []*networkingv1.Ingress{in(t, "first", "web", tt.first), in(t, "second", "web", tt.second)}
		all[0].CreationTimestamp = metav1.Unix(1000, 0)
		ledger := hosts.Ledger{}.Next(claimsOf(all[:1]), false).Next(claimsOf(all), false)
		for name, holders := range map[string]*hosts.Holders{
			"alone":   hosts.Site{}.Decide(ledger, func(a, b string) bool { return a == b }),
			"shared":  hosts.Site{}.Decide(ledger, func(a, b string) bool { return a == b || a == "first" }),
			"updated": hosts.Site{}.Decide(hosts.Ledger{}.Next(claimsOf(all), true), func(a, b string) bool { return a == b }),
		} {
			got, problems := answerTo(all, holders, tt.request)
			want, told := tt.shared, slices.ContainsFunc(problems, func(p problem) bool { return strings.Contains(p.message, sharing.Annotation) })
			if name == "alone" {
				want = tt.alone
			}
			if got != want || told != (tt.told && name == "alone") {
				t.Errorf("%s, %s: %q, want %q; problems: %v", tt.name, name, got, want, problems)
			}
		}
	}
}

// answerTo returns the namespaces of the rule and of the certificate for a request.
func answerTo(all []*networkingv1.Ingress, holders *hosts.Holders, request string) (string, []problem) {
	b := &builder{holders: holders, backend: func(string, networkingv1.IngressBackend, protocol) (*backend, error) { return &backend{}, nil }}
	b.build(all, gateway.Result{})
	host, path, _ := strings.Cut(request, "/")
	rule := ""
	if r, _ := b.table.match(host, ask{path: "/" + path}); r != nil {
		rule = r.claim.Namespace
	}
	for _, key := range []string{host, "*.org", ""} {
		if ref, ok := b.table.certs[key]; ok && b.table.shows(key, host) {
			return rule + " " + ref.namespace, b.problems
		}
	}
	return rule + " ", b.problems
}

// lead runs a leader beside the world's proxy until stop or the end of the test.
func (w *world) lead(change func(*Config)) (faults *Faults, stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	factory, done := informers.NewSharedInformerFactory(w.client, 0), make(chan error, 1)
	cfg := Config{
		HTTP: w.http, Node: "n1", Client: w.client, Informers: factory, StartInformers: func() { factory.Start(ctx.Done()) },
		Faults: &Faults{}, Logger: slog.New(slog.DiscardHandler),
	}
	change(&cfg)
	go func() { done <- Status(ctx, cfg); close(done) }()
	stop = func() { cancel(); must(w.t, <-done) }
	w.t.Cleanup(stop)
	return cfg.Faults, stop
}

func (w *world) ledgerIs(want string) {
	w.t.Helper()
	poll.NoError(w.t, time.Minute, func() error {
		stored, err := w.client.CoreV1().ConfigMaps("kube-system").Get(w.t.Context(), ledgerName, metav1.GetOptions{})
		if err == nil && stored.Data[ledgerKey] != want {
			err = fmt.Errorf("the ledger is\n%swant\n%s", stored.Data[ledgerKey], want)
		}
		return err
	})
}

const foreignRoute = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: blog}
spec: {gatewayClassName: rookery, listeners: [{name: http, protocol: HTTP, port: %d}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: moved, namespace: blog}
spec:
  parentRefs: [{name: edge}]
  hostnames: [a.example, b.example]
  rules: [{matches: [{path: {value: /app}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: blog.example, statusCode: 302}}]}]`

func TestLeadersKeepTheLedger(t *testing.T) {
	objects := gatewayObjects(t, "")
	gateways := func(c *Config) {
		c.Objects, c.AwaitGateway = func() (dynamic.Interface, error) { return objects, nil }, func(context.Context) error { return nil }
	}
	w, ctx := newWorld(t, gateways), t.Context()
	w.service("web", "n1="+backendServer(t, "web"))
	w.create(in(t, "shop", "web", "rules: [{host: a.example, ALL}]"))
	faults, stop := w.lead(gateways)
	w.ledgerIs("a.example shop kept\n")

	createObjects(t, objects, fmt.Sprintf(foreignRoute, w.http))
	const ledger = "a.example shop kept\na.example blog gateway=blog/edge\nb.example blog gateway=blog/edge\n"
	w.ledgerIs(ledger)
	w.until(302, "http://b.example/app")
	w.until(200, "http://a.example/app")
	poll.NoError(t, time.Minute, func() error {
		if !slices.ContainsFunc(faults.List(), func(f Fault) bool {
			return f.Object.Kind == "HTTPRoute" && strings.Contains(f.Message, "namespace shop")
		}) {
			return fmt.Errorf("the route is not told: %v", faults.List())
		}
		return nil
	})

	// The next leader hears of an Ingress before it has read the routes.
	stop()
	w.create(in(t, "shop", "late", "rules: [{host: b.example, ALL}]"))
	w.lead(gateways)
	w.ledgerIs(ledger + "b.example shop\n")
	w.until(404, "http://b.example/")

	shop := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", Annotations: map[string]string{sharing.Annotation: "blog"}}}
	_, err := w.client.CoreV1().Namespaces().Create(ctx, shop, metav1.CreateOptions{})
	must(t, err)
	w.until(302, "http://a.example/app")
	must(t, objects.Tracker().Delete(gatewayResource("httproutes"), "blog", "moved"))
	w.until(200, "http://b.example/")
}
