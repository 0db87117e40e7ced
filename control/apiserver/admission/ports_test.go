package admission

import (
	"context"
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
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/networking"

	"github.com/rundigitalplatform/rookery/api/published"
)

func TestPublishedPortsStayWithTheirHolder(t *testing.T) {
	in := func(namespace, name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: namespace, Name: name}
	}
	tcp := func(n int32) published.Port { return published.One(corev1.ProtocolTCP, n) }
	stored := func(name string, ports ...corev1.ServicePort) *corev1.Service {
		s := &corev1.Service{ObjectMeta: in("shop", name)}
		s.Spec = corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, LoadBalancerClass: new(published.Class), Ports: ports}
		return s
	}
	plex, web := stored("plex", corev1.ServicePort{Port: 32400}, corev1.ServicePort{Port: 8080, NodePort: 30080}),
		stored("web", corev1.ServicePort{Port: 80})
	pod := &corev1.Pod{ObjectMeta: in("shop", "agent")}
	pod.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{HostPort: 9100, HostIP: "127.0.0.1"}}}}
	class := &networkingv1.IngressClass{ObjectMeta: in("", "ours"), Spec: networkingv1.IngressClassSpec{Controller: "us"}}
	ingress := func(class string) runtime.Object {
		return &networkingv1.Ingress{ObjectMeta: in("shop", "site"), Spec: networkingv1.IngressSpec{IngressClassName: &class}}
	}
	asks := func(port int32, annotations ...string) *core.Service {
		s := &core.Service{ObjectMeta: in("", "x")}
		s.Spec = core.ServiceSpec{Type: core.ServiceTypeLoadBalancer, LoadBalancerClass: new(published.Class)}
		s.Spec.Ports = []core.ServicePort{{Port: port, Protocol: core.ProtocolTCP}}
		if len(annotations) > 0 {
			s.Annotations = map[string]string{annotations[0]: annotations[1]}
		}
		return s
	}
	serving := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a", Annotations: map[string]string{"open": "80"}}}
	serving.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	system := &corev1.Namespace{ObjectMeta: in("", metav1.NamespaceSystem)}
	system.Annotations = map[string]string{"rookery.io/share-with": "blog"}
	blog := metav1.ObjectMeta{Name: "blog", Annotations: map[string]string{published.AllowAnnotation: "8080,8090"}}
	allowed, allowing := &corev1.Namespace{ObjectMeta: blog}, &core.Namespace{ObjectMeta: blog}
	named := &networking.Ingress{Spec: networking.IngressSpec{Rules: []networking.IngressRule{{Host: "shop.example"}}}}
	taken := func(_ context.Context, _ kubernetes.Interface, ing *networkingv1.Ingress) ([]string, error) {
		return []string{ing.Spec.Rules[0].Host + " is taken"}, nil
	}
	nodePort := &core.Service{Spec: core.ServiceSpec{Type: core.ServiceTypeNodePort, Ports: []core.ServicePort{{NodePort: 32400}}}}
	for name, c := range map[string]struct {
		group, namespace string
		obj, old, also   runtime.Object
		want             string
	}{
		"a free port":           {"admin", "blog", asks(2283), nil, nil, ""},
		"another's":             {"admin", "blog", asks(8080), nil, nil, "refused: 8080/tcp is published by the Service shop/plex"},
		"within a range":        {"admin", "blog", asks(8000, published.RangesAnnotation, "8000-8100"), nil, nil, "refused: 8080/tcp is"},
		"its own namespace's":   {"admin", "shop", asks(8080), nil, nil, "warned: only one of the two"},
		"what it has already":   {"", "blog", asks(8080), asks(8080), nil, ""},
		"the peers'":            {"admin", "blog", asks(6443), nil, nil, "refused: change the setting port"},
		"a node port":           {"admin", "blog", asks(30080), nil, nil, "refused: a node port of the Service shop/plex"},
		"as a node port":        {"", "blog", nodePort, nil, nil, "refused: the node port 32400/tcp is published"},
		"a host port":           {"admin", "blog", asks(9100), nil, nil, "refused: 127.0.0.1:9100/tcp is a hostPort of the pod shop/agent"},
		"at another address":    {"admin", "blog", asks(9100, published.AddressAnnotation, "192.0.2.1"), nil, nil, ""},
		"no address":            {"", "blog", asks(9100, published.AddressAnnotation, "localhost"), nil, nil, "refused: not an address"},
		"by a namespace's user": {"", "blog", asks(5432), nil, nil, "refused: only an administrator"},
		"who was allowed to":    {"", "blog", asks(53), nil, system, ""},
		"an allowed port":       {"", "blog", asks(8090), nil, allowed, ""},
		"the one beside it":     {"", "blog", asks(8091), nil, allowed, "refused: allow-ports=8080/tcp,8090/tcp,8091/tcp`"},
		"allowed to another":    {"", "wiki", asks(8090), nil, allowed, "refused: only an administrator"},
		"allowed, and taken":    {"", "blog", asks(8080), nil, allowed, "refused: published by the Service shop/plex"},
		"allowing":              {"admin", "blog", allowing, nil, nil, ""},
		"allowing oneself":      {"", "blog", allowing, nil, nil, "refused: only an administrator may allow"},
		"keeping an allowance":  {"", "blog", allowing, allowing, nil, ""},
		"80 without an Ingress": {"admin", "blog", asks(80), nil, ingress("theirs"), ""},
		"80 with one":           {"admin", "blog", asks(80), nil, ingress("ours"), "refused: needed by the Ingress shop/site"},
		"80 with a Gateway":     {"admin", "blog", asks(80), nil, serving, "refused: open for a Gateway"},
		"a host that is held":   {"", "blog", named, nil, nil, "warned: shop.example is taken"},
		"and was named before":  {"", "blog", named, named, nil, ""},
		"an Ingress after 80":   {"", "blog", &networking.Ingress{}, nil, web, "warned: 80/tcp is published by the Service shop/web"},
	} {
		objects := []runtime.Object{plex, pod, class}
		if c.also != nil {
			objects = append(objects, c.also)
		}
		p := newHolders(Config{
			Client: fake.NewClientset(objects...), Authorizer: authorizerfactory.NewPrivilegedGroups("admin"),
			Site: Site{
				Own: map[string][]published.Port{"port": {tcp(6443)}}, Ingress: []published.Port{tcp(80)},
				IngressController: "us", IngressAnnotation: "open", TakenHosts: taken,
			},
		})
		var said warned
		a := admission.NewAttributesRecord(c.obj, c.old, schema.GroupVersionKind{}, c.namespace, "x",
			schema.GroupVersionResource{}, "", admission.Create, nil, false, &user.DefaultInfo{Groups: []string{c.group}})
		got := ""
		if err := p.Validate(warning.WithWarningRecorder(t.Context(), &said), a, nil); err != nil {
			got = "refused: " + err.Error()
		} else if len(said) > 0 {
			got = "warned: " + strings.Join(said, "\n")
		}
		outcome, text, _ := strings.Cut(c.want, ": ")
		if !strings.HasPrefix(got, outcome) || !strings.Contains(got, text) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestWhoPublishesDoesNotHoldThePeersAddresses(t *testing.T) {
	s := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, LoadBalancerClass: new(published.Class)}}
	s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}}
	if got := append(assigned(s), external(s)...); len(got) > 0 {
		t.Errorf("it holds %v", got)
	}
}
