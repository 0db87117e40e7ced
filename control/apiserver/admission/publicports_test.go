package admission

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/apps"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/rundigitalplatform/rookery/api/published"
)

func TestPublicAddressesAreClosedByDefault(t *testing.T) {
	const unset = "unset"
	service := func(public string) *core.Service {
		s := &core.Service{Spec: core.ServiceSpec{Type: core.ServiceTypeLoadBalancer, LoadBalancerClass: new(published.Class)}}
		if public != unset {
			s.Annotations = map[string]string{published.PublicAnnotation: public}
		}
		return s
	}
	ofType := func(kind core.ServiceType) *core.Service { return &core.Service{Spec: core.ServiceSpec{Type: kind}} }
	node := func(name, address string) runtime.Object {
		n := &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Address: address}}}}
		n.Name = name
		return n
	}
	server := []runtime.Object{node("server", "203.0.113.1")}
	both := []runtime.Object{node("home", "192.168.1.5"), server[0]}
	for name, c := range map[string]struct {
		nodes  []runtime.Object
		old    runtime.Object
		given  *core.Service
		want   string
		warned bool
	}{
		"the only peer":               {server, nil, service(unset), "server", false},
		"one of several":              {both, nil, service(unset), "", true},
		"the user's choice":           {both, nil, service("*"), "*", false},
		"the choice is removed":       {both, service("*"), service(unset), "", true},
		"a Service starts to publish": {both, &core.Service{}, service(unset), "", true},
		"it predates the annotation":  {both, service(unset), service(unset), unset, false},
		"a NodePort":                  {both, nil, ofType(core.ServiceTypeNodePort), "", true},
		"an address on the LAN":       {both, nil, ofType(core.ServiceTypeLoadBalancer), "", false},
		"no port on the peers":        {both, nil, ofType(core.ServiceTypeClusterIP), unset, false},
	} {
		svc := c.given
		a := admission.NewAttributesRecord(svc, c.old, schema.GroupVersionKind{}, "shop", "x",
			schema.GroupVersionResource{}, "", admission.Create, nil, false, nil)
		var said warned
		p := newHolders(Config{Client: fake.NewClientset(c.nodes...)})
		if err := p.Admit(warning.WithWarningRecorder(t.Context(), &said), a, nil); err != nil {
			t.Fatal(err)
		}
		got, set := svc.Annotations[published.PublicAnnotation]
		if !set {
			got = unset
		}
		if got != c.want || strings.Contains(strings.Join(said, ""), "public addresses of server.") != c.warned {
			t.Errorf("%s: got %q and the warnings %q, want %q", name, got, said, c.want)
		}
	}
}

func TestHostPortsAreClosedByDefault(t *testing.T) {
	spec := func(address string) core.PodSpec {
		return core.PodSpec{Containers: []core.Container{{Ports: []core.ContainerPort{{HostIP: address, HostPort: 80}}}}}
	}
	set := func() *apps.DaemonSet {
		return &apps.DaemonSet{Spec: apps.DaemonSetSpec{Template: core.PodTemplateSpec{Spec: spec("")}}}
	}
	owned := metav1.ObjectMeta{OwnerReferences: []metav1.OwnerReference{{Controller: new(true)}}}
	for name, c := range map[string]struct {
		object, old runtime.Object
		closed      bool
	}{
		"a pod":                    {&core.Pod{Spec: spec("0.0.0.0")}, nil, true},
		"a pod with one address":   {&core.Pod{Spec: spec("203.0.113.1")}, nil, false},
		"a new workload":           {set(), nil, true},
		"an older workload":        {set(), set(), false},
		"an older workload's pods": {&core.Pod{ObjectMeta: owned, Spec: spec("")}, nil, false},
	} {
		a := admission.NewAttributesRecord(c.object, c.old, schema.GroupVersionKind{}, "shop", "x",
			schema.GroupVersionResource{}, "", admission.Create, nil, false, nil)
		err := newHolders(Config{Client: fake.NewClientset()}).Admit(t.Context(), a, nil)
		if template, _ := podTemplateIn(c.object); err != nil || published.IsPublicOn(template, "h1") == c.closed {
			t.Errorf("%s: it has the annotations %v: %v", name, template.Annotations, err)
		}
	}
}
