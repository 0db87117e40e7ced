package operators

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const authority = `apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata: {name: self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: ca}
spec: {isCA: true, commonName: site, secretName: ca, issuerRef: {kind: ClusterIssuer, name: self-signed}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: ca}
spec: {ca: {secretName: ca}}
`

// certificate takes its duration. With 1h, the least, it is renewed every 20 s.
const certificate = `apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: brief}
spec: {dnsNames: [brief.test], secretName: brief, duration: %s, renewBefore: 59m40s, issuerRef: {name: ca}}
`

// injected matches no request: it is there for its caBundle.
const injected = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: injected, annotations: {cert-manager.io/inject-ca-from: certificates/ca}}
webhooks:
- name: injected.rookery.test
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: certificates, name: shop}}
`

const ingress = `apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, annotations: {cert-manager.io/issuer: ca}}
spec:
  tls: [{hosts: [shop.test], secretName: shop}]
  rules:
  - host: shop.test
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}
`

func TestCertManager(t *testing.T) {
	load(t, "controller", "webhook", "cainjector")
	chart := moduleDir(t, "certmanager", "github.com/cert-manager/cert-manager") + "/deploy/charts/cert-manager"
	in(t, "cert-manager") // for its logs
	// startupapicheck is a fourth program, which only waits for the webhook.
	cluster.Must(t, "h1", "rookery", "helm", "install", "cert-manager", chart, "-n", "cert-manager", "--create-namespace",
		"--wait", "--set", "crds.enabled=true,imageRegistry=localhost,startupapicheck.enabled=false")

	n := in(t, "certificates")
	n.must("create", "namespace", n.name)
	n.apply(authority)
	n.ready("issuer/ca")
	ca := n.field("secret/ca", `.data.tls\.crt`)
	roots := x509.NewCertPool()
	roots.AddCert(parse(t, ca))

	t.Log("the webhook validates")
	n.denied(fmt.Sprintf(certificate, "1m"), `admission webhook "webhook.cert-manager.io" denied`)

	t.Log("a certificate is issued, and renewed when it is due")
	n.apply(fmt.Sprintf(certificate, "1h"))
	n.ready("certificate/brief")
	first := parse(t, n.field("secret/brief", `.data.tls\.crt`))
	var renewed *x509.Certificate
	labtest.Eventually(t, labtest.Patience, func() error {
		if renewed = parse(t, n.field("secret/brief", `.data.tls\.crt`)); !renewed.NotAfter.After(first.NotAfter) {
			return fmt.Errorf("the certificate still ends at %s", renewed.NotAfter)
		}
		return nil
	})
	_, err := renewed.Verify(x509.VerifyOptions{Roots: roots, DNSName: "brief.test"})
	check(t, err)
	n.must("delete", "certificate/brief")
	n.prints("", "get", "certificaterequests", "-o", `jsonpath={.items[?(@.spec.issuerRef.name=="ca")].metadata.name}`)

	t.Log("the CA is injected")
	n.apply(injected)
	n.await("validatingwebhookconfiguration/injected", ".webhooks[0].clientConfig.caBundle", ca)
	n.must("delete", "validatingwebhookconfiguration/injected")

	t.Log("an annotated Ingress gets a certificate, and is served with it")
	n.apply(ingress)
	labtest.Eventually(t, labtest.Patience, func() error { return handshake(t, "h2", "shop.test", roots) })
}

// parse reads a certificate as a Secret's data has it.
func parse(t *testing.T, data string) *x509.Certificate {
	t.Helper()
	text, err := base64.StdEncoding.DecodeString(data)
	check(t, err)
	block, _ := pem.Decode(text)
	if block == nil {
		t.Fatalf("no PEM: %q", text)
	}
	parsed, err := x509.ParseCertificate(block.Bytes)
	check(t, err)
	return parsed
}

// handshake verifies the certificate that a peer's ingress shows to the client.
func handshake(t *testing.T, peer, name string, roots *x509.CertPool) error {
	host, err := cluster.Host(peer)
	check(t, err)
	conn, err := cluster.DialFrom(t.Context(), lab.Client, "tcp", net.JoinHostPort(host.IP, "443"))
	if err != nil {
		return err
	}
	defer conn.Close()
	check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return tls.Client(conn, &tls.Config{ServerName: name, RootCAs: roots}).Handshake()
}
