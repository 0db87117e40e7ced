package ingress

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sharing"
)

func TestWhichAddressesMayBeAsked(t *testing.T) {
	service := func(namespace, name, clusterIP string, balanced ...corev1.LoadBalancerIngress) *corev1.Service {
		s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
		s.Spec.ClusterIPs, s.Status.LoadBalancer.Ingress = []string{clusterIP}, balanced
		return s
	}
	type at = corev1.LoadBalancerIngress
	publishing := service("shop", "ports", "10.43.0.4", at{IP: "10.42.1.5"}, at{IP: "10.43.0.1"})
	publishing.Spec.Type, publishing.Spec.LoadBalancerClass = corev1.ServiceTypeLoadBalancer, new(published.Class)
	services := addressOwners([]*corev1.Service{
		service("default", "kubernetes", "10.43.0.1"), service("auth", "a", "10.43.0.2"),
		service("bank", "db", "10.43.0.3", at{IP: "192.0.2.200"}), publishing,
	})
	book := addressBook{
		peer:     func(a netip.Addr) bool { return a.String() == "192.0.2.1" },
		service:  func(a netip.Addr) *corev1.Service { return services[a.String()] },
		internal: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/15")}, ports: []uint16{80, 443},
		around: surroundings{isolated: func(namespace string) bool { return namespace == "bank" }, shares: func(a, b string) bool { return a == b }},
	}
	for to, want := range map[string]string{
		"192.0.2.7:9091": "false <nil>", "[2001:db8::1]:443": "false <nil>", "10.43.0.2:80": "false <nil>", "192.0.2.1:443": "true <nil>",
		"127.0.0.1:80": "special", "127.9.9.9:80": "special", "[::1]:80": "special", "[::ffff:127.0.0.1]:80": "special", "0.0.0.0:80": "special",
		"0.1.2.3:80": "special", "[::]:80": "special", "169.254.7.7:80": "special", "[fe80::1%eth0]:80": "special", "224.0.0.1:80": "special",
		"192.0.2.1:6443": "port of a peer", "[::ffff:192.0.2.1]:10250": "port of a peer", "10.43.0.1:443": "API",
		"10.42.1.5:80": "network of pods", "192.0.2.200:80": "NetworkPolicies",
	} {
		if got := fmt.Sprint(book.judge(netip.MustParseAddrPort(to), "shop")); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", to, got, want)
		}
	}
}

func TestServiceName(t *testing.T) {
	for host, want := range map[string]string{
		"a": "shop a false", "a.b": "b a false", "a.b.svc": "b a true", "a.b.svc.cluster.local": "b a true", "a.b.org": "b.org a false",
	} {
		if got := strings.TrimSpace(fmt.Sprintln(serviceName(host, "shop", "cluster.local"))); got != want {
			t.Errorf("%s: %s, want %s", host, got, want)
		}
	}
}

// outsideWorld has a proxy for which every name leads to the loopback address. Only if outside does that count as a
// server on the network.
func outsideWorld(t *testing.T, outside bool) *world {
	w := newWorld(t, nil)
	w.service("web", "n1="+backendServer(t, "web"))
	w.ingress(ruleFor("web", "", "first.example", "Prefix", "/"))
	w.until(200, "http://first.example/")
	auth := w.proxy.handler.Load().auth
	auth.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}
	if outside {
		auth.judge = func(netip.AddrPort, string) (bool, error) { return false, nil }
	}
	return w
}

func TestLoopbackIsNotAsked(t *testing.T) {
	own := serverOf(t, func(http.ResponseWriter, *http.Request) { t.Error("the proxy has asked its own machine") })
	outsideWorld(t, false).protected(map[string]string{"auth-url": "http://" + own}, 503)
	w := outsideWorld(t, false)
	w.protected(map[string]string{"auth-url": "http://" + strings.Replace(own, "127.0.0.1", "auth.example.org", 1)}, 503)
	w.failureIs("loopback")
}

func TestAuthServerOutside(t *testing.T) {
	w := outsideWorld(t, true)
	// Another namespace has an Ingress for the server's name, and would answer in its place.
	fake := in(t, "blog", "fake", "rules: [{host: auth.example.org, ALL}]")
	_, err := w.client.NetworkingV1().Ingresses("blog").Create(t.Context(), fake, metav1.CreateOptions{})
	must(t, err)
	w.until(503, "http://auth.example.org/")
	server := strings.Replace(serverOf(t, authelia), "127.0.0.1", "auth.example.org", 1)
	w.protected(map[string]string{"auth-url": "http://" + server + "/api/authz/auth-request"}, 401)
	w.visit("GET", "http://app.example/", "Cookie: authelia_session=ann")

	untrusted := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer untrusted.Close()
	w = outsideWorld(t, true)
	w.protected(map[string]string{"auth-url": strings.Replace(untrusted.URL, "127.0.0.1", "auth.example.org", 1)}, 503)
	w.failureIs("certificate")
}

func TestAuthURLDoesNotPassNetworkPolicies(t *testing.T) {
	w, ctx := newWorld(t, nil), t.Context()
	w.service("auth", "n1="+serverOf(t, authelia))
	ing := in(t, "blog", "app", "rules: [{host: app.example, ALL}]")
	ing.Annotations = map[string]string{nginxDomain + "auth-url": "http://auth.shop/api/authz/auth-request"}
	_, err := w.client.NetworkingV1().Ingresses("blog").Create(ctx, ing, metav1.CreateOptions{})
	must(t, err)
	w.until(401, "http://app.example/")
	_, err = w.client.NetworkingV1().NetworkPolicies("shop").Create(ctx, &networkingv1.NetworkPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: "closed"}, Spec: networkingv1.NetworkPolicySpec{PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress}},
	}, metav1.CreateOptions{})
	must(t, err)
	w.until(503, "http://app.example/")
	shop := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", Annotations: map[string]string{sharing.Annotation: "*"}}}
	_, err = w.client.CoreV1().Namespaces().Create(ctx, shop, metav1.CreateOptions{})
	must(t, err)
	w.until(401, "http://app.example/")
}
