package ingress

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"

	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

func userSite() hosts.Site {
	return hosts.Site{Names: []string{"console.org", "192.0.2.1", "2001:db8::1"}, Delegated: []string{"user"}}
}

func alone(holder, other string) bool { return holder == other }

// The user's Ingress is always the first.
func TestAUserIsNotServedAtTheSitesNames(t *testing.T) {
	const console, wildcard = "rules: [{host: console.org, ALL}]", `rules: [{host: "*.org", ALL}], tls: [{secretName: cert}]`
	for _, tt := range []struct {
		user, admin, request string
		want                 string // who answers, and whose certificate is shown
		told                 bool
	}{
		{console + ", tls: [{secretName: cert}]", "", "console.org/", " ", true},
		{console, console, "console.org/", "admin ", true},
		{"tls: [{hosts: [console.org], secretName: cert}]", console, "console.org/", "admin ", true},
		{wildcard, "", "console.org/", " ", true},
		{wildcard, "", "wiki.org/", "user user", true},
		{wildcard, console, "console.org/", "admin ", true},
		{console, "defaultBackend: TO", "console.org/", "admin ", true},
		{"defaultBackend: TO", "", "console.org/", " ", true},
		{"defaultBackend: TO", "", "192.0.2.1/", " ", true},
		{"defaultBackend: TO", "", "wiki.org/", "user ", true},
		{"rules: [{ALL}], tls: [{secretName: cert}]", "", "[2001:db8:0::7]/", " ", true},
		{"rules: [{ALL}]", "", "/", " ", true},
		{"rules: [{ALL}]", "rules: [{ALL}]", "192.0.2.1/", "admin ", true},
		{"rules: [{ALL}]", "rules: [{ALL}]", "wiki.org/", "user ", true},
		{"defaultBackend: TO", "defaultBackend: TO", "console.org/", "admin ", true},
		{wildcard, `rules: [{host: "*.org", ALL}]`, "console.org/", "admin ", true},
		{"defaultBackend: TO, rules: [{host: wiki.org}]", "", "192.0.2.1/", " ", false},
		{"rules: [{host: wiki.org, ALL}]", "rules: [{ALL}]", "192.0.2.1/", "admin ", false},
	} {
		all := []*networkingv1.Ingress{in(t, "user", "web", tt.user), in(t, "admin", "web", tt.admin)}
		all[1].CreationTimestamp = metav1.Unix(1, 0)
		for name, holders := range map[string]*hosts.Holders{
			"in turn":  userSite().Decide(hosts.Ledger{}.Next(claimsOf(all[:1]), false).Next(claimsOf(all), false), alone),
			"upgraded": userSite().Decide(hosts.Ledger{}.Next(claimsOf(all), true), alone),
			"at first": userSite().Unrecorded(alone),
		} {
			got, problems := answerTo(all, holders, tt.request)
			told := slices.ContainsFunc(problems, func(p problem) bool { return strings.Contains(p.message, "site's own names") })
			if got != tt.want || told != tt.told {
				t.Errorf("%+v, %s: %q; problems: %v", tt, name, got, problems)
			}
			if holders.Certify("user", "console.org") == nil || holders.Certify("user", "*.org") == nil {
				t.Errorf("%+v, %s: she may order a certificate for the console", tt, name)
			}
		}
	}
}

func TestAUsersRoutesDoNotGetTheSitesNames(t *testing.T) {
	b := &builder{holders: userSite().Unrecorded(alone)}
	b.build(nil, gateway.Result{
		Doors: map[uint16]*gateway.Door{30443: {Listeners: map[string]gateway.Listener{"": {}}}},
		Rules: []gateway.Rule{
			{Route: "user/own", Hosts: []string{""}, Door: 30443},
			{Route: "user/shared", Hosts: []string{"*.org"}},
			{Route: "user/stream", Hosts: []string{"*.org"}, Kind: gateway.KindTLSRoute},
		},
	})
	for host, served := range map[string]bool{"console.org": false, "192.0.2.1": false, "[2001:db8:0::1]": false, "192.0.2.200": true} {
		if r, _ := b.table.doors[30443].listener(host).match(host, ask{path: "/"}); (r != nil) != served {
			t.Errorf("%s is served at the Gateway's own port: %v", host, !served)
		}
	}
	for host, served := range map[string]bool{"console.org": false, "wiki.org": true} {
		if (b.table.stream(host) != nil) != served || b.table.onlyBarred(host) == served {
			t.Errorf("%s has her TLSRoute, or a certificate for her: %v", host, !served)
		}
	}
}

func TestAClaimStaysRefusedWhenThePeerOrTheUserIsGone(t *testing.T) {
	var names atomic.Pointer[[]string]
	names.Store(new([]string))
	objects := gatewayObjects(t, "")
	site := func(c *Config) {
		c.Objects, c.AwaitGateway = func() (dynamic.Interface, error) { return objects, nil }, func(context.Context) error { return nil }
		c.SiteNames = func() ([]string, error) { return *names.Load(), nil }
	}
	w, ctx, create := newWorld(t, site), t.Context(), metav1.CreateOptions{}
	created := func(_ any, err error) { t.Helper(); must(t, err) }
	for _, namespace := range []string{"shop", "blog"} {
		edit := metav1.ObjectMeta{Name: "edit"}
		created(w.client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, create))
		created(w.client.RbacV1().Roles(namespace).Create(ctx, &rbacv1.Role{ObjectMeta: edit, Rules: []rbacv1.PolicyRule{
			{Verbs: []string{"*"}, APIGroups: []string{"*"}, Resources: []string{"*"}},
		}}, create))
		created(w.client.RbacV1().RoleBindings(namespace).Create(ctx, &rbacv1.RoleBinding{
			ObjectMeta: edit, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: "edit"}, Subjects: []rbacv1.Subject{{Kind: "User", Name: "ann"}},
		}, create))
	}
	w.service("web", "n1="+backendServer(t, "web"))
	w.create(in(t, "shop", "web", "rules: [{host: h3.example, ALL}]"))
	createObjects(t, objects, fmt.Sprintf(foreignRoute, w.http))
	faults, _ := w.lead(site)
	w.until(200, "http://h3.example/")
	w.until(302, "http://b.example/app")

	names.Store(&[]string{"h3.example", "b.example"})
	w.create(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h3"}})
	w.until(404, "http://h3.example/")
	w.until(404, "http://b.example/app")
	w.until(302, "http://a.example/app")
	for _, kind := range []string{"Ingress", "HTTPRoute"} {
		poll.Until(t, time.Minute, "the "+kind+" is told", func() bool {
			return slices.ContainsFunc(faults.List(), func(f Fault) bool {
				return f.Object.Kind == kind && strings.Contains(f.Message, "site's own names")
			})
		})
	}
	const remembered = "name b.example\nname h3.example\ndelegated blog\ndelegated shop\n"
	stored := func() map[string]string {
		ledger, err := w.client.CoreV1().ConfigMaps("kube-system").Get(ctx, ledgerName, metav1.GetOptions{})
		if err != nil {
			return nil
		}
		return ledger.Data
	}
	poll.Until(t, time.Minute, "the ledger has the names", func() bool { return stored()[siteKey] == remembered })

	names.Store(new([]string))
	must(t, w.client.RbacV1().RoleBindings("shop").Delete(ctx, "edit", metav1.DeleteOptions{}))
	w.create(in(t, "shop", "later", "rules: [{host: later.example, ALL}]"))
	w.until(200, "http://later.example/")
	poll.Until(t, time.Minute, "the leader has looked again", func() bool { return strings.Contains(stored()[ledgerKey], "later") })
	if got := stored()[siteKey]; got != remembered {
		t.Fatalf("the ledger remembers:\n%s", got)
	}
	w.until(404, "http://h3.example/")

	system := metav1.ObjectMeta{Name: "kube-system", Annotations: map[string]string{sharing.Annotation: "shop"}}
	created(w.client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: system}, create))
	w.until(200, "http://h3.example/")
}
