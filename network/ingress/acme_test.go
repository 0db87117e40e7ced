package ingress

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	gw "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

// issuer is an ACME server (RFC 8555) as far as it takes: it checks the challenge http-01, and no signatures.
type issuer struct {
	*httptest.Server
	authority *authority
	fetch     func(url string) (string, error)

	mu      sync.Mutex
	host    string
	valid   bool
	cert    []byte
	orders  int
	invalid string // why the challenge failed
}

const token = "a-token_of-the-issuer-0"

func newIssuer(t *testing.T, a *authority, fetch func(string) (string, error)) *issuer {
	is := &issuer{authority: a, fetch: fetch}
	is.Server = httptest.NewServer(http.HandlerFunc(is.serve))
	t.Cleanup(is.Close)
	return is
}

func (is *issuer) count() int {
	is.mu.Lock()
	defer is.mu.Unlock()
	return is.orders
}

func (is *issuer) serve(w http.ResponseWriter, r *http.Request) {
	is.mu.Lock()
	defer is.mu.Unlock()
	w.Header().Set("Replay-Nonce", fmt.Sprint(time.Now().UnixNano()))
	var payload struct {
		Identifiers []struct{ Value string }
		CSR         string
	}
	if r.Method == "POST" {
		var jws struct{ Payload string }
		if err := json.NewDecoder(r.Body).Decode(&jws); err != nil {
			http.Error(w, err.Error(), 400)
			return
		}
		raw, _ := base64.RawURLEncoding.DecodeString(jws.Payload)
		_ = json.Unmarshal(raw, &payload) // it may be empty
	}
	answer := func(code int, v map[string]any) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		json.NewEncoder(w).Encode(v)
	}
	order := func() map[string]any {
		o := map[string]any{"status": "pending", "authorizations": []string{is.URL + "/authz"}, "finalize": is.URL + "/finalize"}
		switch {
		case is.cert != nil:
			o["status"], o["certificate"] = "valid", is.URL+"/cert"
		case is.valid:
			o["status"] = "ready"
		}
		return o
	}
	status := "pending"
	if is.valid {
		status = "valid"
	} else if is.invalid != "" {
		status = "invalid"
	}
	challenge := map[string]any{"type": "http-01", "url": is.URL + "/challenge", "token": token, "status": status}
	switch r.URL.Path {
	case "/directory":
		answer(200, map[string]any{"newNonce": is.URL + "/nonce", "newAccount": is.URL + "/account", "newOrder": is.URL + "/new-order"})
	case "/nonce":
	case "/account":
		w.Header().Set("Location", is.URL+"/account/1")
		answer(201, map[string]any{"status": "valid"})
	case "/new-order":
		is.orders++
		is.host, is.valid, is.cert, is.invalid = payload.Identifiers[0].Value, false, nil, ""
		w.Header().Set("Location", is.URL+"/order")
		answer(201, order())
	case "/order":
		answer(200, order())
	case "/authz":
		answer(200, map[string]any{"status": status, "identifier": map[string]string{"type": "dns", "value": is.host}, "challenges": []any{challenge}})
	case "/challenge":
		text, err := is.fetch("http://" + is.host + challengePath + token)
		if is.valid = err == nil && strings.HasPrefix(text, token+"."); !is.valid {
			is.invalid = fmt.Sprintf("%q %v", text, err)
		}
		answer(200, challenge)
	case "/finalize":
		der, _ := base64.RawURLEncoding.DecodeString(payload.CSR)
		csr, err := x509.ParseCertificateRequest(der)
		if err != nil {
			http.Error(w, err.Error(), 400)
			return
		}
		tmpl := &x509.Certificate{SerialNumber: big.NewInt(7), Subject: csr.Subject, DNSNames: csr.DNSNames, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(90 * 24 * time.Hour)}
		if der, err = x509.CreateCertificate(rand.Reader, tmpl, is.authority.cert, csr.PublicKey, is.authority.key); err != nil {
			http.Error(w, err.Error(), 500)
			return
		}
		is.cert = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		w.Header().Set("Location", is.URL+"/order")
		answer(200, order())
	case "/cert":
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		w.Write(is.cert)
	default:
		http.NotFound(w, r)
	}
}

// The leader proves to an issuer that the host is the cluster's, and what it gets is
// shown by every peer.
func TestACME(t *testing.T) {
	var w *world
	is := newIssuer(t, newAuthority(t), func(url string) (string, error) {
		resp, text, err := w.ask("GET", url, nil)
		if err == nil && resp.StatusCode != 200 {
			err = fmt.Errorf("%s", resp.Status)
		}
		return text, err
	})
	var cfg Config
	w = newWorld(t, func(c *Config) {
		c.ACME = ACME{Directory: is.URL + "/directory", Email: "seal@example.com"}
		cfg = *c
	})
	w.service("web", "n1="+backendServer(t, "web"))
	w.ingress(`{metadata: {name: one, annotations: {ingress.rookery.io/acme: "true"}}, spec: {tls: [{hosts: [a.example], secretName: a}], rules: [{host: a.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`)
	// The door is open, and nobody asked yet: what is no token of an order is the Ingress's, which has TLS.
	for _, path := range []string{token, "x", "../x"} {
		w.until(308, "http://a.example"+challengePath+path)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cfg.Informers = informers.NewSharedInformerFactory(w.client, 0)
	done := make(chan error, 1)
	go func() { done <- Certificates(ctx, cfg) }()
	defer func() { cancel(); must(t, <-done) }()
	shown := func() (*x509.Certificate, error) {
		conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", w.https), &tls.Config{ServerName: "a.example", RootCAs: is.authority.pool()})
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0], nil
	}
	poll.NoError(t, time.Minute, func() error { _, err := shown(); return err })
	secret, err := w.client.CoreV1().Secrets("shop").Get(ctx, "a", metav1.GetOptions{})
	must(t, err)
	if secret.Type != corev1.SecretTypeTLS || !good(secret, []string{"a.example"}) || good(secret, []string{"b.example"}) {
		t.Errorf("the Secret is %v", secret)
	}
	w.until(308, "http://a.example"+challengePath+token) // the answer is taken away again
	if is.count() != 1 {
		t.Errorf("%d orders", is.count())
	}
}

// A Secret that somebody else made stays as it is; a failure is told once and tried later.
func TestACMELeavesAlone(t *testing.T) {
	var w *world
	is := newIssuer(t, newAuthority(t), func(string) (string, error) { return "", io.EOF })
	var cfg Config
	w = newWorld(t, func(c *Config) { c.ACME = ACME{Directory: is.URL + "/directory"}; cfg = *c })
	w.create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "theirs"}, Type: corev1.SecretTypeTLS, Data: map[string][]byte{"tls.crt": []byte("x")}})
	rule := `{metadata: {name: %s, annotations: {ingress.rookery.io/acme: "%s"}}, spec: {tls: [{hosts: [%s], secretName: %s}], rules: [{host: %[3]s, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`
	w.ingress(fmt.Sprintf(rule, "theirs", "true", "theirs.example", "theirs"))
	w.ingress(fmt.Sprintf(rule, "off", "false", "off.example", "off"))
	w.ingress(fmt.Sprintf(rule, "wild", "true", "'*.example'", "wild"))
	w.ingress(fmt.Sprintf(rule, "fails", "true", "fails.example", "fails"))
	ctx, cancel := context.WithCancel(t.Context())
	cfg.Informers = informers.NewSharedInformerFactory(w.client, 0)
	done := make(chan error, 1)
	go func() { done <- Certificates(ctx, cfg) }()
	poll.NoError(t, time.Minute, func() error {
		events, err := w.client.CoreV1().Events("shop").List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		var text string
		for _, e := range events.Items {
			text += e.InvolvedObject.Name + ": " + e.Message + "\n"
		}
		for _, want := range []string{"wild: no certificate by ACME: a wildcard host needs", "fails: no certificate by ACME: fails.example was not found to be ours",
			"theirs: no certificate by ACME: the Secret holds no certificate with its key, and is left alone"} {
			if !strings.Contains(text, want) {
				return fmt.Errorf("no event %q in\n%s", want, text)
			}
		}
		return nil
	})
	cancel()
	must(t, <-done)
	secrets, err := w.client.CoreV1().Secrets("shop").List(t.Context(), metav1.ListOptions{})
	must(t, err)
	if len(secrets.Items) != 1 || string(secrets.Items[0].Data["tls.crt"]) != "x" {
		t.Errorf("Secrets: %v", secrets.Items)
	}
	if is.count() != 1 {
		t.Errorf("%d orders, of four Ingresses one is ours to order for", is.count())
	}
}

const secured = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop, annotations: {ingress.rookery.io/acme: "true"}}
spec:
  gatewayClassName: rookery
  allowedListeners: {namespaces: {from: All}}
  listeners: [{name: tls, port: %[1]d, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: a}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r, namespace: shop}
spec: {parentRefs: [{name: edge}, {kind: ListenerSet, name: more, namespace: attic}], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: more, namespace: attic, annotations: {ingress.rookery.io/acme: "true"}}
spec:
  parentRef: {name: edge, namespace: shop}
  listeners: [{name: tls, port: %[1]d, protocol: HTTPS, hostname: b.example, allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: b}]}}]
`

// A Gateway's listener is served as soon as there is its certificate, and says until then what it waits for.
func TestACMEForGateways(t *testing.T) {
	objects, there := gatewayObjects(t, ""), make(chan struct{})
	listener := func() (string, error) {
		u, err := objects.Resource(gatewayResource("gateways")).Namespace("shop").Get(t.Context(), "edge", metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		text, err := json.Marshal(u.Object["status"])
		return string(text), err
	}
	says := func(words string) func() error {
		return func() error {
			is, err := listener()
			if err == nil && !strings.Contains(is, words) {
				err = fmt.Errorf("the status is %s, without %q", is, words)
			}
			return err
		}
	}
	var w *world
	is := newIssuer(t, newAuthority(t), func(url string) (string, error) {
		if strings.Contains(url, "a.example") {
			poll.NoError(t, time.Minute, says("there is no Secret shop/a yet: its certificate is asked for by ACME"))
		}
		_, text, err := w.ask("GET", url, nil)
		return text, err
	})
	var cfg Config
	w = newWorld(t, func(c *Config) {
		c.ACME = ACME{Directory: is.URL + "/directory"}
		c.Objects = func() (dynamic.Interface, error) { return objects, nil }
		c.AwaitGateway = func(context.Context) error { <-there; return nil }
		cfg = *c
	})
	is.authority = w.authority
	w.service("web", "n1="+backendServer(t, "web"))
	createObjects(t, objects, fmt.Sprintf(secured, w.https))
	close(there)
	poll.NoError(t, time.Minute, func() error { // the leader comes later, and finds all of it
		node, err := w.client.CoreV1().Nodes().Get(t.Context(), "n1", metav1.GetOptions{})
		if err != nil || node.Annotations[PortsAnnotation] == "" {
			return fmt.Errorf("the Node names no ports: %v", err)
		}
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}
		_, err = w.client.CoreV1().Nodes().UpdateStatus(t.Context(), node, metav1.UpdateOptions{})
		return err
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 2)
	for _, run := range []func(context.Context, Config) error{Certificates, Status} {
		mine := cfg
		mine.Informers, mine.Changed = informers.NewSharedInformerFactory(w.client, 0), nil
		go func() { done <- run(ctx, mine) }()
	}
	defer func() { cancel(); must(t, <-done); must(t, <-done) }()
	w.until(200, "https://a.example/")
	poll.NoError(t, time.Minute, says(`"reason":"Programmed","status":"True"`))
	w.until(200, "https://b.example/")
	for _, at := range []struct{ namespace, name, host string }{{"shop", "a", "a.example"}, {"attic", "b", "b.example"}} {
		secret, err := w.client.CoreV1().Secrets(at.namespace).Get(ctx, at.name, metav1.GetOptions{})
		if must(t, err); !good(secret, []string{at.host}) {
			t.Errorf("the Secret for %s is %v", at.host, secret)
		}
	}
}

// Ingresses and Gateways that name one Secret have one certificate, for the hosts of all.
func TestCertificatesOf(t *testing.T) {
	ing := func(name string, acme bool, tls ...networkingv1.IngressTLS) *networkingv1.Ingress {
		i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}, Spec: networkingv1.IngressSpec{TLS: tls}}
		if acme {
			i.Annotations = map[string]string{annotationACME: "true"}
		}
		return i
	}
	edge := &gw.Gateway{}
	must(t, yaml.UnmarshalStrict([]byte(`
metadata: {name: edge, namespace: shop, annotations: {ingress.rookery.io/acme: "true"}}
spec:
  listeners:
  - {name: plain, protocol: HTTP, hostname: a.test}
  - {name: shared, protocol: HTTPS, hostname: G.test, tls: {certificateRefs: [{name: shared}, {name: second}]}}
  - {name: wild, protocol: HTTPS, hostname: "*.test", tls: {certificateRefs: [{name: wild}]}}
  - {name: any, protocol: HTTPS, tls: {certificateRefs: [{name: any}]}}
  - {name: nowhere, protocol: HTTPS, hostname: a.test}
  - {name: theirs, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [{name: x, namespace: bank}]}}
  - {name: raw, protocol: TLS, hostname: a.test, tls: {mode: Passthrough}}
status: {addresses: [{value: 192.0.2.1}]}
`), edge))
	quiet := edge.DeepCopy()
	quiet.Annotations = nil
	wanted, refused := certificatesOf(orderedBy([]*networkingv1.Ingress{
		ing("a", true, networkingv1.IngressTLS{SecretName: "shared", Hosts: []string{"b.test", "a.test"}}, networkingv1.IngressTLS{SecretName: "own", Hosts: []string{"own.test"}}),
		ing("b", true, networkingv1.IngressTLS{SecretName: "shared", Hosts: []string{"c.test", "a.test"}}),
		ing("c", false, networkingv1.IngressTLS{SecretName: "shared", Hosts: []string{"not.test"}}),
		ing("d", true, networkingv1.IngressTLS{SecretName: "shared", Hosts: []string{"*.test"}}, networkingv1.IngressTLS{Hosts: []string{"d.test"}}),
	}, []gateway.Merged{{Gateway: edge}, {Gateway: quiet}}, false, func(string) bool { return false }))
	var have []string
	for _, c := range wanted {
		have = append(have, fmt.Sprintf("%s%v%d", c.name, c.hosts, len(c.of)))
	}
	if got, want := strings.Join(have, " "), "shared[a.test b.test c.test g.test]3 own[own.test]1"; got != want || len(refused) != 6 {
		t.Errorf("%s, %d refused; want %s", got, len(refused), want)
	}
}

// good says that a Secret has a certificate for the hosts.
func good(s *corev1.Secret, hosts []string) bool {
	cert, err := parseSecret(s)
	return err == nil && !slices.ContainsFunc(hosts, func(h string) bool { return cert.Leaf.VerifyHostname(h) != nil })
}

func TestACMEWithoutIssuerIsToldOf(t *testing.T) {
	asks := map[string]string{annotationACME: "true"}
	if got := fmt.Sprint(ACME{}.Problems("shop", asks)); !strings.Contains(got, "set ingress-acme") {
		t.Errorf("at apply: %s", got)
	}
	if got := (ACME{Directory: "https://issuer.example"}).Problems("shop", asks); len(got) > 0 {
		t.Errorf("with an issuer: %s", got)
	}
	ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Annotations: asks}}
	if got := unusable(ing, errors.New("there is no Secret")); !strings.Contains(got, "set ingress-acme") {
		t.Errorf("in status: %s", got)
	}
}
