package acme

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	rfc8555 "github.com/mholt/acmez/v3/acme"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

var accountName = types.NamespacedName{Namespace: "kube-system", Name: accountSecret}

func TestOneOrderByBothChallenges(t *testing.T) {
	s := newSite(t)
	hosts := []string{"dns.test", "*.dns.test", "www.dns.test", "web.test"}
	got := s.obtain(hosts...).leaf.DNSNames
	if slices.Sort(got); !slices.Equal(got, []string{"*.dns.test", "dns.test", "web.test"}) {
		t.Errorf("the certificate is for %v", got)
	}
	// A cache that is behind, and another leader, order nothing.
	s.manager.Sync(s.term, []Want{{Secret: secretName, Hosts: hosts}})
	s.settle(hosts...)
	s.newTerm()
	if s.settle(hosts...); s.orders.Load() != 1 {
		t.Errorf("%d orders", s.orders.Load())
	}
}

func TestCorrectedHostAndDeletedSecret(t *testing.T) {
	s := newSite(t)
	r := s.settle("typo.test")
	if !strings.Contains(r.Problems[secretName], "typo.test was not found to be ours") || r.Next < 10*time.Minute {
		t.Fatalf("%+v", r)
	}
	s.clean()
	for range 1 + freeRepeats {
		s.obtain("web.test")
		s.delete(secretName)
	}
	if r := s.settle("web.test"); !strings.Contains(r.Problems[secretName], "the next order is delayed") {
		t.Errorf("a Secret that is deleted again and again: %+v", r)
	}
}

func TestLostAccount(t *testing.T) {
	s := newSite(t)
	key := func() []byte { return s.secret(accountName).Data["tls.key"] }
	_, earlier, err := newKey() // as earlier versions have stored it
	must(t, err)
	must(t, s.manager.accounts.keep(t.Context(), nil, earlier))
	s.obtain("a.test")

	s.stopIssuer()
	s.startIssuer()
	if s.obtain("b.test"); !bytes.Equal(key(), earlier) {
		t.Error("the key was replaced, though the issuer had only forgotten it")
	}

	client, _ := newClient(s.manager.cfg)
	account, err := s.manager.accounts.get(t.Context(), client)
	must(t, err)
	_, err = client.UpdateAccount(t.Context(), rfc8555.Account{Status: rfc8555.StatusDeactivated, Location: account.Location, PrivateKey: account.PrivateKey})
	must(t, err)
	if s.obtain("c.test"); bytes.Equal(key(), earlier) || !bytes.Equal(s.secret(accountName).Data[previousKey], earlier) {
		t.Error("a deactivated key was not set aside")
	}

	must(t, s.manager.accounts.keep(t.Context(), s.secret(accountName), []byte("damaged")))
	s.obtain("d.test")
	s.delete(accountName)
	if s.obtain("e.test"); s.secret(accountName) == nil {
		t.Error("the account's Secret was not made again")
	}
}

func TestIssuerAsksToRenew(t *testing.T) {
	s := newSite(t)
	s.obtain("web.test")
	for _, account := range []string{"the same", "another"} { // which may not say that it replaces the certificate
		window := fmt.Sprintf(`{"suggestedWindow": {"start": %q, "end": %q}}`,
			time.Now().Add(-2*time.Hour).Format(time.RFC3339), time.Now().Add(-time.Hour).Format(time.RFC3339))
		body, err := json.Marshal(map[string]string{"Certificate": string(s.secret(secretName).Data["tls.crt"]), "ARIResponse": window})
		must(t, err)
		resp, err := (&http.Client{Transport: s}).Post(s.pebble.Admin+"/set-renewal-info/", "application/json", bytes.NewReader(body))
		if must(t, err); resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
			t.Fatal(resp.Status)
		}
		if s.newTerm(); account == "another" {
			s.delete(accountName)
		}
		s.obtain("web.test")
	}
}

func TestIssuerAsksToWait(t *testing.T) {
	s := newSite(t)
	s.busy.Store(true)
	r := s.settle("web.test")
	if why := r.Problems[secretName]; !strings.Contains(why, "too many orders; the issuer asks to wait until") || s.orders.Load() != 1 {
		t.Errorf("%d orders: %s", s.orders.Load(), why)
	}
	if next := plan(time.Now(), stored{}, s.manager.known[secretName]); next.after < 23*time.Hour {
		t.Errorf("the next order is in %v", next.after)
	}
}

func TestSecretOfCertManager(t *testing.T) {
	s := newSite(t)
	_, err := s.client.CoreV1().Secrets("shop").Create(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{
		Name: secretName.Name, Annotations: map[string]string{certManagerMark: "tls", "note": "stays"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "cert-manager.io/v1", Kind: "Certificate", Name: "tls"}},
	}}, metav1.CreateOptions{})
	must(t, err)
	s.obtain("web.test")
	if got := s.secret(secretName); len(got.OwnerReferences) > 0 || got.Annotations[certManagerMark] != "" || got.Annotations["note"] == "" {
		t.Errorf("%+v", got.ObjectMeta)
	}
}

func TestRecordsAreRemoved(t *testing.T) {
	s := newSite(t)
	begin := func() {
		s.hang.Store(true)
		s.sync("dns.test")
		poll.Until(s.t, 2*time.Minute, "the record is there", func() bool { return len(s.records()) == 1 })
	}
	begin()
	poll.Until(s.t, 2*time.Minute, "an order that nobody wants ends", func() bool { s.manager.Sync(s.term, nil); return len(s.manager.jobs) == 0 })
	s.clean()

	begin()
	must(t, s.manager.journal.addToken(t.Context(), "token", "response"))
	s.broken.Store(true)
	s.newTerm()
	if r := s.manager.Sync(s.term, nil); r.Leftover == nil || r.Next > troublePause || len(s.records()) != 1 {
		t.Fatalf("a record that cannot be removed: %+v", r)
	}
	s.broken.Store(false)
	s.newTerm()
	if r := s.manager.Sync(s.term, nil); r.Leftover != nil {
		t.Error(r.Leftover)
	}
	s.clean()
}

func TestSlowOrderHoldsUpNoOther(t *testing.T) {
	s := newSite(t)
	s.hang.Store(true)
	poll.Until(s.t, 2*time.Minute, "the other has its certificate", func() bool {
		s.manager.Sync(s.term, []Want{
			{Secret: types.NamespacedName{Namespace: "shop", Name: "slow"}, Hosts: []string{"dns.test"}},
			{Secret: secretName, Hosts: []string{"web.test"}},
		})
		return s.secret(secretName) != nil
	})
}

func TestAnotherIssuer(t *testing.T) {
	s := newSite(t)
	s.obtain("web.test")
	setIssuer := func(issuer string) {
		secret := s.secret(secretName)
		if secret.Annotations[issuerAnnotation] = issuer; issuer == "" {
			delete(secret.Annotations, issuerAnnotation)
		}
		_, err := s.client.CoreV1().Secrets("shop").Update(t.Context(), secret, metav1.UpdateOptions{})
		must(t, err)
		s.newTerm()
	}
	setIssuer("") // as an earlier version has left it
	if s.settle("web.test"); s.orders.Load() != 1 || storedIn(s.secret(secretName)).issuer != s.pebble.Directory {
		t.Errorf("after an upgrade: %d orders, %v", s.orders.Load(), s.secret(secretName).Annotations)
	}
	setIssuer(stagingDirectory)
	if got := s.obtain("web.test"); got.issuer != s.pebble.Directory {
		t.Errorf("the issuer is %q", got.issuer)
	}
}

func TestAnIssuerThatLeavesAFailedChallengePending(t *testing.T) {
	s := newSite(t)
	s.stepCA.Store(true)
	if why := s.settle("web.test").Problems[secretName]; !strings.Contains(why, "could not connect to validation target") {
		t.Errorf("the problem is %q", why)
	}
}
