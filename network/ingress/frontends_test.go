package ingress

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	gw "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

const edge = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop, uid: u}
spec: {gatewayClassName: rookery, listeners: [{name: a, port: 80, protocol: HTTP, hostname: a.example}, {name: wide, port: 80, protocol: HTTP, hostname: "*.example"}]}
`

const edgeRoutes = `
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: a, namespace: shop}
spec: {parentRefs: [{name: edge, sectionName: a}], rules: [{matches: [{path: {value: /a}}], backendRefs: [{name: web, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: wide, namespace: shop}
spec: {parentRefs: [{name: edge, sectionName: wide}], rules: [{backendRefs: [{name: web, port: 80}]}]}
`

// TestGatewayWithItsOwnPort asks at the node port that an own address leads to.
func TestGatewayWithItsOwnPort(t *testing.T) {
	objects := gatewayObjects(t, edge+"\n---\n"+edgeRoutes)
	w := newWorld(t, func(c *Config) {
		c.Objects = func() (dynamic.Interface, error) { return objects, nil }
		c.AwaitGateway, c.BalancerClass = func(context.Context) error { return nil }, "test/lan"
	})
	w.service("web", "n1="+backendServer(t, "web"))
	g := &gw.Gateway{}
	must(t, yaml.Unmarshal([]byte(edge), g))
	svc := gateway.Service(gateway.Merged{Gateway: g})
	svc.Spec.Ports[0].NodePort = int32(w.http) // where the test's client asks
	_, err := w.client.CoreV1().Services("shop").Create(t.Context(), svc, metav1.CreateOptions{})
	must(t, err)
	w.until(200, "http://a.example/a")
	w.until(200, "http://b.example/")
	w.until(404, "http://a.example/") // the other listener has a route for it
	w.until(404, "http://elsewhere/")
}

const guarded = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop, uid: u}
spec:
  gatewayClassName: rookery
  tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: staff}]}}}}
  listeners: [{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: a}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: a, namespace: shop}
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: web, port: 80}]}]}
`

// TestCertificatesOfClients lets in who has one of the authority that the Gateway names.
func TestCertificatesOfClients(t *testing.T) {
	objects, there := gatewayObjects(t, guarded), make(chan struct{})
	w := newWorld(t, func(c *Config) {
		c.Objects = func() (dynamic.Interface, error) { return objects, nil }
		c.AwaitGateway, c.BalancerClass = func(context.Context) error { <-there; return nil }, "test/lan"
	})
	w.service("web", "n1="+backendServer(t, "web"))
	w.create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "a"}, Type: corev1.SecretTypeTLS, Data: w.authority.secret(t, "a.example")})
	staff := newAuthority(t)
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: staff.cert.Raw}))
	_, err := w.client.CoreV1().ConfigMaps("shop").Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "staff"}, Data: map[string]string{"ca.crt": ca}}, metav1.CreateOptions{})
	must(t, err)
	g := &gw.Gateway{}
	must(t, yaml.Unmarshal([]byte(guarded), g))
	svc := gateway.Service(gateway.Merged{Gateway: g})
	svc.Spec.Ports[0].NodePort = int32(w.https) // where the test's client asks
	_, err = w.client.CoreV1().Services("shop").Create(t.Context(), svc, metav1.CreateOptions{})
	must(t, err)
	close(there)
	ask := func(signer *authority) (status int, err error) {
		client := w.transport()
		if signer != nil {
			cert, err := signer.issue([]string{"seal"}, nil)
			must(t, err)
			client.TLSClientConfig.Certificates = []tls.Certificate{*cert}
		}
		resp, err := (&http.Client{Transport: client}).Get("https://a.example/")
		if err != nil {
			return 0, err
		}
		return resp.StatusCode, resp.Body.Close()
	}
	poll.NoError(t, time.Minute, func() error {
		status, err := ask(staff)
		if err == nil && status != 200 {
			err = fmt.Errorf("status %d", status)
		}
		return err
	})
	for name, signer := range map[string]*authority{"nobody": nil, "another authority": w.authority} {
		if status, err := ask(signer); err == nil { // how the connection ends is the client's to say
			t.Errorf("a client with a certificate of %s got %d", name, status)
		}
	}
}

// TestFrontends makes the Service of a Gateway, and its endpoints when a peer has the port open.
func TestFrontends(t *testing.T) {
	ctx := t.Context()
	client := fake.NewSimpleClientset()
	factory := informers.NewSharedInformerFactory(client, 0)
	cfg := Config{Client: client, BalancerClass: "test/lan"}
	f := frontends{cfg, newKinds(factory), factory.Discovery().V1().EndpointSlices().Lister()}
	factory.Start(ctx.Done())
	factory.WaitForCacheSync(ctx.Done())
	g := &gw.Gateway{}
	must(t, yaml.Unmarshal([]byte(edge), g))
	g.Spec.Listeners = append(g.Spec.Listeners, gw.Listener{Name: "tls", Port: 443, Protocol: gw.HTTPSProtocolType}) // no peer serves it without a certificate
	node := func(name, ports string) *corev1.Node {
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{GatewayPortsAnnotation: ports}}, Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}}}
	}
	nodes := []*corev1.Node{node("n2", "30002"), node("n1", "30000"), node("n3", "")}
	// The API would give the ports and the IP families.
	given := func(svc *corev1.Service) {
		svc.Spec.IPFamilies, svc.Spec.Ports[0].NodePort, svc.Spec.Ports[1].NodePort = []corev1.IPFamily{corev1.IPv4Protocol}, 30000, 30001
		_, err := client.CoreV1().Services("shop").Update(ctx, svc, metav1.UpdateOptions{})
		must(t, err)
	}
	poll.NoError(t, time.Minute, func() error {
		must(t, f.ensure(ctx, []gateway.Merged{{Gateway: g}}, nodes))
		svc := f.kinds.service("shop", "edge-rookery")
		if svc == nil {
			return fmt.Errorf("there is no Service")
		}
		if svc.Spec.Ports[0].NodePort == 0 {
			given(svc.DeepCopy())
		}
		slice, err := f.slices.EndpointSlices("shop").Get("edge-rookery-ipv4-80")
		if err != nil {
			return err
		}
		if len(slice.Endpoints) != 1 || *slice.Endpoints[0].NodeName != "n1" || slice.Endpoints[0].Hints.ForNodes[0].Name != "n1" || *slice.Ports[0].Port != 30000 {
			return fmt.Errorf("the endpoints are %+v", slice)
		}
		return nil
	})
	_, err := client.CoreV1().Services("shop").Create(ctx, &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "mine", Namespace: "shop"}}, metav1.CreateOptions{})
	must(t, err)
	poll.NoError(t, time.Minute, func() error {
		must(t, f.ensure(ctx, nil, nodes))
		if left := f.kinds.services.List(); len(left) != 1 || left[0].(*corev1.Service).Name != "mine" {
			return fmt.Errorf("there are %v", left)
		}
		return nil
	})
}
