package admission

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/networking"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/sharing"
)

// heldSite has the Service shop/web, a pod of shop on the LAN, and an Ingress of shop with a name below the namespace blog.
func heldSite() *holders {
	sharesWith := func(name, with string) *corev1.Namespace {
		return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{sharing.Annotation: with}}}
	}
	web := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}, Spec: corev1.ServiceSpec{
		Type: corev1.ServiceTypeLoadBalancer, ClusterIPs: []string{"10.43.0.5"}, ExternalIPs: []string{"198.51.100.1"},
		Ports: []corev1.ServicePort{{Port: 80, NodePort: 30080, Protocol: corev1.ProtocolTCP}},
	}}
	web.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.200"}}
	ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "x"}}
	ing.Spec.Rules = []networkingv1.IngressRule{{Host: "taken.blog.home.arpa"}}
	dns := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "dns", Annotations: map[string]string{
		podoptions.Annotation: `{"lans": [{"interface": "eth0", "addresses": ["192.0.2.53/24"]}]}`,
	}}}
	return newHolders(Config{
		Client:     fake.NewClientset(web, ing, dns, sharesWith("shop", "friend"), sharesWith("kube-system", "edge")),
		Authorizer: authorizerfactory.NewPrivilegedGroups("admin"),
		Site: Site{LANZone: "Home.arpa.", Networks: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/15")},
			Peers: func() ([]netip.AddrPort, error) {
				return []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:6443")}, nil
			}},
	})
}

// written is what a user is told of a write.
func written(ctx context.Context, group, namespace string, obj, old runtime.Object) string {
	var said warned
	a := admission.NewAttributesRecord(obj, old, schema.GroupVersionKind{}, namespace, "x", schema.GroupVersionResource{}, "",
		admission.Create, nil, false, &user.DefaultInfo{Name: "u", Groups: []string{group}})
	if err := heldSite().Validate(warning.WithWarningRecorder(ctx, &said), a, nil); err != nil {
		return err.Error()
	}
	return strings.Join(said, "\n")
}

func TestExternalAddressesStayWithTheirHolder(t *testing.T) {
	at := func(text string) runtime.Object {
		if text == "" {
			return nil
		}
		text, balanced := strings.CutPrefix(text, "lb ")
		a, svc := netip.MustParseAddrPort(text), &core.Service{}
		svc.Spec.Ports = []core.ServicePort{{Port: int32(a.Port()), Protocol: core.ProtocolTCP}}
		if balanced {
			svc.Status.LoadBalancer.Ingress = []core.LoadBalancerIngress{{IP: a.Addr().String()}}
		} else {
			//lint:ignore SA1019 it is served all the same
			svc.Spec.ExternalIPs = []string{a.Addr().String()}
		}
		return svc
	}
	const port, shop, system = "use another port", "annotate namespace shop", "annotate namespace kube-system"
	for _, tt := range []struct{ group, namespace, at, was, want string }{
		{"", "other", "10.43.0.5:80", "", port},
		{"admin", "other", "10.43.0.5:81", "", shop},
		{"", "friend", "10.43.0.5:81", "", ""},
		{"", "friend", "10.43.0.5:80", "", port},
		{"", "shop", "10.43.0.5:81", "", ""},
		{"", "other", "10.43.0.6:80", "", system}, // the next Service may get it
		{"", "other", "10.42.1.7:80", "", system},
		{"", "other", "192.0.2.200:80", "", port},
		{"", "other", "192.0.2.200:81", "", shop},
		{"", "other", "lb 192.0.2.200:80", "lb 192.0.2.200:81", port},
		{"", "other", "lb 192.0.2.200:82", "lb 192.0.2.200:81", ""},
		{"", "other", "192.0.2.53:53", "", shop},
		{"", "friend", "192.0.2.53:53", "", ""},
		{"", "other", "198.51.100.1:80", "", port},
		{"", "other", "198.51.100.1:81", "", system},
		{"", "other", "203.0.113.53:53", "", system}, // it would capture what pods send there
		{"", "other", "203.0.113.53:54", "203.0.113.53:53", ""},
		{"", "edge", "203.0.113.53:53", "", ""},
		{"admin", "other", "203.0.113.53:53", "", ""},
		{"", "other", "192.0.2.1:22", "", system},
		{"", "other", "192.0.2.1:22", "192.0.2.1:8080", system},
		{"", "edge", "192.0.2.1:8080", "", ""},
		{"admin", "other", "192.0.2.1:8080", "", ""},
		{"admin", "other", "192.0.2.1:30080", "", port},
		{"admin", "other", "192.0.2.1:6443", "", port},
		{"", "other", "10.43.0.5:80", "10.43.0.5:80", ""}, // from before an update
	} {
		if got := written(t.Context(), tt.group, tt.namespace, at(tt.at), at(tt.was)); (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}

func TestLANNamesStayWithTheirHolder(t *testing.T) {
	with := func(host string) *networking.Ingress {
		return &networking.Ingress{Spec: networking.IngressSpec{Rules: []networking.IngressRule{{Host: host}}}}
	}
	for _, tt := range []struct {
		namespace, host, was string
		refused              bool
	}{
		{"other", "web.shop.home.arpa", "", true},
		{"other", "*.shop.home.arpa", "", true},
		{"other", "web.shop.home.arpa", "web.shop.home.arpa", false},
		{"other", "free.shop.home.arpa", "", false},
		{"other", "web.shop.example.com", "", false},
		{"friend", "web.shop.home.arpa", "", false},
		{"shop", "web.shop.home.arpa", "", false},
	} {
		if got := written(t.Context(), "", tt.namespace, with(tt.host), with(tt.was)); strings.Contains(got, "annotate namespace shop") != tt.refused {
			t.Errorf("%+v: %q", tt, got)
		}
	}
	late := &core.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "blog", Name: "taken"}, Spec: core.ServiceSpec{Type: core.ServiceTypeNodePort}}
	if got := written(t.Context(), "", "blog", late, nil); !strings.Contains(got, "had it first") {
		t.Errorf("a Service that comes second: %q", got)
	}
}
