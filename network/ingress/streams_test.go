package ingress

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
)

const streamed = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  gatewayClassName: rookery
  listeners:
  - {name: pass, port: %[1]d, protocol: TLS, hostname: "*.pass.example", tls: {mode: Passthrough}}
  - {name: end, port: %[1]d, protocol: TLS, hostname: end.example, tls: {mode: Terminate, certificateRefs: [{name: end}]}}
  - {name: web, port: %[2]d, protocol: HTTP}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: pass, namespace: shop}
spec: {parentRefs: [{name: edge}], hostnames: [a.pass.example], rules: [{backendRefs: [{name: secure, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: end, namespace: shop}
spec: {parentRefs: [{name: edge}], hostnames: [end.example], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: checked, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [checked.example]
  rules:
  - {backendRefs: [{name: secure, port: 80}]}
  - {matches: [{path: {value: /wrong}}], backendRefs: [{name: other, port: 80}]}
  - {matches: [{path: {value: /none}}], backendRefs: [{name: unknown, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: right, namespace: shop}
spec: {targetRefs: [{group: "", kind: Service, name: secure}], validation: {hostname: a.pass.example, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: wrong, namespace: shop}
spec: {targetRefs: [{group: "", kind: Service, name: other}], validation: {hostname: b.example, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: none, namespace: shop}
spec: {targetRefs: [{group: "", kind: Service, name: unknown}], validation: {hostname: a.pass.example, caCertificateRefs: [{group: "", kind: ConfigMap, name: missing}]}}
`

// TestTLSOfOthers passes TLS on, ends it for a TLSRoute, and speaks it to backends that have a BackendTLSPolicy, while an Ingress
// has the same port.
func TestTLSOfOthers(t *testing.T) {
	objects := gatewayObjects(t, "")
	there := make(chan struct{})
	w := newWorld(t, func(c *Config) {
		c.Objects = func() (dynamic.Interface, error) { return objects, nil }
		c.AwaitGateway = func(context.Context) error { <-there; return nil }
	})
	secure := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "asked for %s", r.TLS.ServerName)
	}))
	own, err := w.authority.issue([]string{"a.pass.example"}, nil)
	must(t, err)
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{*own}}
	secure.StartTLS()
	defer secure.Close()
	at := "n1=" + secure.Listener.Addr().String()
	w.service("secure", at)
	w.service("other", at)
	w.service("unknown", at)
	w.service("web", "n1="+backendServer(t, "web"))
	w.create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "end"}, Type: corev1.SecretTypeTLS, Data: w.authority.secret(t, "end.example")})
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: w.authority.cert.Raw}))
	_, err = w.client.CoreV1().ConfigMaps("shop").Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "ca"}, Data: map[string]string{"ca.crt": ca}}, metav1.CreateOptions{})
	must(t, err)
	w.ingress(fmt.Sprintf(oneRule, ""))
	createObjects(t, objects, fmt.Sprintf(streamed, w.https, w.http))
	close(there)

	resp, text := w.until(200, "https://a.pass.example/")
	if text != "asked for a.pass.example" || resp.TLS.PeerCertificates[0].Subject.CommonName != "issued a.pass.example" {
		t.Errorf("passed on: %s by %v", text, resp.TLS.PeerCertificates[0].Subject)
	}
	if resp, _ := w.until(200, "https://end.example/"); resp.TLS.PeerCertificates[0].Subject.CommonName != "secret end.example" {
		t.Errorf("ended here: by %v", resp.TLS.PeerCertificates[0].Subject)
	}
	w.until(200, "https://a.example/") // the Ingress
	if _, text := w.until(200, "http://checked.example/"); text != "asked for a.pass.example" {
		t.Errorf("spoken to by TLS: %s", text)
	}
	w.until(502, "http://checked.example/wrong")
	w.until(503, "http://checked.example/none")
	if !strings.Contains(w.access.String(), "shop/checked") {
		t.Error("the access log does not know the route")
	}
}

// TestClientsAreNotRecorded reads on from a client whose name no TLSRoute has.
func TestClientsAreNotRecorded(t *testing.T) {
	var all conns
	here, there := net.Pipe()
	defer there.Close()
	c := all.add(here, "")
	defer c.Close()
	c.keeps = true
	h := &handler{}
	h.table.Store(newTable())
	read := func() {
		go there.Write([]byte("something"))
		_, err := c.Read(make([]byte, 100))
		must(t, err)
	}
	read()
	if string(c.hello) != "something" {
		t.Fatalf("kept %q", c.hello)
	}
	config, err := h.split(0, nil)(&tls.ClientHelloInfo{ServerName: "a.example", Conn: c})
	read()
	if config != nil || err != nil || c.hello != nil {
		t.Errorf("%v, %v, and there is %q", config, err, c.hello)
	}
}
