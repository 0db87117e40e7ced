package ingress

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	gw "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

func asking(name string, hosts ...string) *networkingv1.Ingress {
	return &networkingv1.Ingress{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, Annotations: map[string]string{annotationACME: "true"}},
		Spec:       networkingv1.IngressSpec{TLS: []networkingv1.IngressTLS{{SecretName: name, Hosts: hosts}}},
	}
}

// Neither spec.tls, nor a wildcard, nor a listener gets a namespace the key for another's host.
func TestCertificatesOnlyForOwnHosts(t *testing.T) {
	ledger, err := hosts.Parse(`pay.bank.test bank
pay.bank.test shop certificate
*.bank.test shop certificate
own.test shop certificate
*.own.test shop certificate
`)
	must(t, err)
	edge := &gw.Gateway{} // without an address, which dns-01 does not need
	must(t, yaml.UnmarshalStrict([]byte(`
metadata: {name: edge, namespace: shop, annotations: {ingress.rookery.io/acme: "true"}}
spec:
  listeners:
  - {name: theirs, protocol: HTTPS, hostname: pay.bank.test, tls: {certificateRefs: [{name: listener}]}}
  - {name: ours, protocol: HTTPS, hostname: "*.own.test", tls: {certificateRefs: [{name: ours}]}}
`), edge))
	ingresses := []*networkingv1.Ingress{asking("mixed", "own.test", "pay.bank.test"), asking("wild", "*.bank.test"), asking("early", "own.test", "new.test")}
	asked := orderedBy(ingresses, []gateway.Merged{{Gateway: edge}}, true, func(string) bool { return true })
	for shared, want := range map[bool]string{
		false: "mixed[own.test] ours[*.own.test] 3 refused",
		true:  "mixed[own.test pay.bank.test] wild[*.bank.test] listener[pay.bank.test] ours[*.own.test] 0 refused",
	} {
		wanted, refused := certificatesOf(allowed(asked, hosts.Site{}.Decide(ledger, func(_, _ string) bool { return shared }).Certify))
		got := ""
		for _, c := range wanted {
			got += fmt.Sprintf("%s%v ", c.name, c.hosts)
		}
		if got += fmt.Sprint(len(refused), " refused"); got != want {
			t.Errorf("shared %v: %s, want %s", shared, got, want)
		}
	}
}

// The leader orders nothing for another's host and says why; a deleted Secret is ordered again without another change.
func TestOrdersFollowTheCluster(t *testing.T) {
	is := newIssuer(t, newAuthority(t), func(string) (string, error) { return token + ".", nil })
	var cfg Config
	w := newWorld(t, func(c *Config) { c.ACME, c.Faults = ACME{Directory: is.URL + "/directory"}, &Faults{}; cfg = *c })
	ledger := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: ledgerName}, Data: map[string]string{
		ledgerKey: "pay.test bank\npay.test shop certificate\nown.test shop certificate\n",
	}}
	_, err := w.client.CoreV1().ConfigMaps("kube-system").Create(t.Context(), ledger, metav1.CreateOptions{})
	must(t, err)
	w.create(asking("theirs", "pay.test"))
	w.create(asking("own", "own.test"))
	ctx, cancel := context.WithCancel(t.Context())
	factory := informers.NewSharedInformerFactory(w.client, 0)
	cfg.Informers, cfg.StartInformers = factory, func() { factory.Start(ctx.Done()) }
	done := make(chan error, 1)
	go func() { done <- Certificates(ctx, cfg) }()
	defer func() { cancel(); must(t, <-done) }()
	secrets := w.client.CoreV1().Secrets("shop")
	for range 2 {
		poll.NoError(t, time.Minute, func() error { return secrets.Delete(ctx, "own", metav1.DeleteOptions{}) })
	}
	if _, err := secrets.Get(ctx, "theirs", metav1.GetOptions{}); err == nil {
		t.Error("the namespace has the key for another's host")
	}
	if said := fmt.Sprint(cfg.Faults.List()); !strings.Contains(said, "pay.test belongs to the namespace bank") {
		t.Errorf("the faults are %s", said)
	}
}
