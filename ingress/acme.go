package ingress

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/acme"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/follow"
	"github.com/rundigitalplatform/rookery/ingress/gateway"
)

const (
	// annotationACME is on the Secrets that were made so, too: no other Secret is ever written.
	annotationACME = gateway.AnnotationACME

	acmeNamespace  = metav1.NamespaceSystem
	acmeAccount    = "rookery-acme-account"    // Secret with the account's key
	acmeChallenges = "rookery-acme-challenges" // ConfigMap, token to response
	challengePath  = "/.well-known/acme-challenge/"

	// acmeEvery is how often certificates are looked at beside when Ingresses and Gateways change.
	acmeEvery = time.Hour
	// obtainTimeout is for one certificate.
	obtainTimeout = 3 * time.Minute
	// acmeBackoff bounds the pause after a failure: issuers allow few of them (Let's Encrypt: 5 an hour and host).
	acmeBackoffMin, acmeBackoffMax = 15 * time.Minute, 6 * time.Hour
)

// ACME says who issues certificates (RFC 8555).
type ACME struct {
	// Directory is the issuer's URL; empty means none.
	Directory string
	// Email is told of problems by some issuers; empty is none.
	Email string
	// Client speaks to the issuer; nil means http.DefaultClient.
	Client *http.Client
}

// Certificates obtains and renews, as the leader, certificates by ACME with the challenge http-01
// for Ingresses and Gateways that ask for it, and keeps them in the Secrets that they name. Every peer answers
// the challenge. It blocks until ctx ends; cfg.Informers are a term's, which the caller closes.
func Certificates(ctx context.Context, cfg Config) error {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	o := &orders{cfg: cfg, kinds: newKinds(cfg.Informers), gateways: newGateways(cfg, "gatewayclasses", "gateways", "listenersets"), reported: map[string]bool{}, retry: map[certRef]retry{}}
	var loop *follow.Loop
	loop = follow.NewLoop(follow.Config{Apply: func(ctx context.Context, _ bool) error {
		loop.Within(o.sync(ctx))
		return nil
	}})
	changed := func(any) { loop.Changed(0) }
	cfg.Informers.Start(ctx.Done())
	unwatch, err := follow.Watch(ctx, cfg.Logger, follow.Handlers{
		cfg.Informers.Networking().V1().Ingresses().Informer(): follow.Each(changed),
	})
	defer unwatch()
	if err != nil || !cache.WaitForCacheSync(ctx.Done(), cfg.Informers.Networking().V1().IngressClasses().Informer().HasSynced) {
		return err
	}
	var following sync.WaitGroup
	following.Go(func() { o.gateways.run(ctx, func() { loop.Changed(0) }) })
	defer following.Wait()
	defer cfg.Faults.set(o, nil)
	loop.Within(0)
	loop.Run(ctx)
	return nil
}

// orders are the certificates to be had.
type orders struct {
	cfg      Config
	kinds    kinds
	gateways *gateways
	reported map[string]bool // object and error of Events
	client   *acme.Client    // nil until one is needed
	retry    map[certRef]retry
}

// retry is when a certificate that could not be had is tried again.
type retry struct {
	at   time.Time
	wait time.Duration
	why  string
}

// sync obtains what is due, one after the other, and returns when to look again.
func (o *orders) sync(ctx context.Context) time.Duration {
	all, err := o.kinds.ours()
	if err != nil {
		o.cfg.Logger.Warn("certificates are not looked at", "err", err)
		return acmeBackoffMin
	}
	next := acmeEvery
	wanted, refused := certificatesOf(orderedBy(all, o.gateways.merged(), o.cfg.BalancerClass != ""))
	var faults []Fault
	for _, r := range refused {
		o.say(ctx, r.of, r.why)
		faults = append(faults, acmeFault(r.of, r.why))
	}
	for _, c := range wanted {
		r := o.retry[c.certRef]
		if wait := time.Until(r.at); wait > 0 {
			next = min(next, wait)
			continue
		}
		err := o.ensure(ctx, c)
		if err == nil || ctx.Err() != nil {
			delete(o.retry, c.certRef)
			continue
		}
		r.wait = min(max(2*r.wait, acmeBackoffMin), acmeBackoffMax)
		r.at, r.why = time.Now().Add(r.wait), err.Error()
		o.retry[c.certRef] = r
		next = min(next, r.wait)
		o.cfg.Logger.Warn("no certificate by ACME", "secret", c.namespace+"/"+c.name, "hosts", c.hosts, "err", err, "again", r.wait)
		for _, of := range c.of {
			o.say(ctx, of, err.Error())
		}
	}
	for _, c := range wanted {
		if r, failed := o.retry[c.certRef]; failed {
			for _, of := range c.of {
				faults = append(faults, acmeFault(of, r.why))
			}
		}
	}
	o.cfg.Faults.set(o, faults)
	return next
}

// say makes an Event of why there is no certificate, of each cause once.
func (o *orders) say(ctx context.Context, of corev1.ObjectReference, why string) {
	key := string(of.UID) + " " + why
	if o.reported[key] {
		return
	}
	if err := tell(ctx, o.cfg.Client, of, "no certificate by ACME: "+why); err != nil {
		o.cfg.Logger.Warn("event was not written", "err", err)
		return
	}
	o.reported[key] = true
}

// ensure obtains a certificate unless there is a good one.
func (o *orders) ensure(ctx context.Context, c *certificate) error {
	secrets := o.cfg.Client.CoreV1().Secrets(c.namespace)
	have, err := secrets.Get(ctx, c.name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		have = nil
	case err != nil:
		return fmt.Errorf("read the Secret: %w", err)
	case have.Annotations[annotationACME] != "true":
		return nil // somebody else's
	case good(have, c.hosts):
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, obtainTimeout)
	defer cancel()
	if o.client == nil {
		if o.client, err = o.account(ctx); err != nil {
			return err
		}
	}
	data, err := o.obtain(ctx, c.hosts)
	if err != nil {
		return err
	}
	next := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: c.name, Annotations: map[string]string{annotationACME: "true"}}, Type: corev1.SecretTypeTLS, Data: data}
	if have == nil {
		_, err = secrets.Create(ctx, next, metav1.CreateOptions{})
	} else {
		next = have.DeepCopy()
		next.Data = data
		_, err = secrets.Update(ctx, next, metav1.UpdateOptions{})
	}
	if err != nil {
		return fmt.Errorf("write the Secret: %w", err)
	}
	o.cfg.Logger.Info("certificate obtained by ACME", "secret", c.namespace+"/"+c.name, "hosts", c.hosts)
	return nil
}

// good says that a Secret has a certificate for the hosts with more than a third of its life left.
func good(s *corev1.Secret, hosts []string) bool {
	cert, err := parseSecret(s)
	if err != nil || cert.Leaf == nil {
		return false
	}
	for _, h := range hosts {
		if cert.Leaf.VerifyHostname(h) != nil {
			return false
		}
	}
	return lasts(cert.Leaf)
}

// account is a client with the cluster's account, made if there is none.
func (o *orders) account(ctx context.Context) (*acme.Client, error) {
	secrets := o.cfg.Client.CoreV1().Secrets(acmeNamespace)
	have, err := secrets.Get(ctx, acmeAccount, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		_, keyPEM, err := newKey()
		if err != nil {
			return nil, err
		}
		have, err = secrets.Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: acmeAccount}, Data: map[string][]byte{corev1.TLSPrivateKeyKey: keyPEM}}, metav1.CreateOptions{})
		if err != nil {
			return nil, fmt.Errorf("keep the account's key: %w", err)
		}
	} else if err != nil {
		return nil, fmt.Errorf("read the account's key: %w", err)
	}
	block, _ := pem.Decode(have.Data[corev1.TLSPrivateKeyKey])
	if block == nil {
		return nil, fmt.Errorf("the Secret %s/%s has no key; delete it to get another account", acmeNamespace, acmeAccount)
	}
	key, err := x509.ParseECPrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read the account's key in %s/%s: %w", acmeNamespace, acmeAccount, err)
	}
	client := &acme.Client{Key: key, DirectoryURL: o.cfg.ACME.Directory, HTTPClient: o.cfg.ACME.Client, UserAgent: "rookery"}
	account := &acme.Account{}
	if o.cfg.ACME.Email != "" {
		account.Contact = []string{"mailto:" + o.cfg.ACME.Email}
	}
	if _, err := client.Register(ctx, account, acme.AcceptTOS); err != nil && !errors.Is(err, acme.ErrAccountAlreadyExists) {
		return nil, fmt.Errorf("register with %s: %w", o.cfg.ACME.Directory, err)
	}
	return client, nil
}

// obtain orders a certificate for hosts and returns what the Secret is to hold.
func (o *orders) obtain(ctx context.Context, hosts []string) (map[string][]byte, error) {
	order, err := o.client.AuthorizeOrder(ctx, acme.DomainIDs(hosts...))
	if err != nil {
		return nil, fmt.Errorf("order: %w", err)
	}
	for _, url := range order.AuthzURLs {
		if err := o.authorize(ctx, url); err != nil {
			return nil, err
		}
	}
	if order, err = o.client.WaitOrder(ctx, order.URI); err != nil {
		return nil, fmt.Errorf("wait for the order: %w", err)
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: hosts}, key)
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	chain, _, err := o.client.CreateOrderCert(ctx, order.FinalizeURL, csr, true)
	if err != nil {
		return nil, fmt.Errorf("finalize: %w", err)
	}
	var certPEM []byte
	for _, der := range chain {
		certPEM = append(certPEM, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return map[string][]byte{corev1.TLSCertKey: certPEM, corev1.TLSPrivateKeyKey: keyPEM}, nil
}

// authorize proves that a host is ours.
func (o *orders) authorize(ctx context.Context, url string) error {
	authz, err := o.client.GetAuthorization(ctx, url)
	if err != nil || authz.Status == acme.StatusValid {
		return err
	}
	i := slices.IndexFunc(authz.Challenges, func(c *acme.Challenge) bool { return c.Type == "http-01" })
	if i < 0 {
		return fmt.Errorf("the issuer offers no challenge http-01 for %s", authz.Identifier.Value)
	}
	token := authz.Challenges[i].Token
	response, err := o.client.HTTP01ChallengeResponse(token)
	if err != nil {
		return err
	}
	if err := setChallenge(ctx, o.cfg.Client, map[string]any{token: response}); err != nil {
		return err
	}
	defer func() {
		if err := setChallenge(context.WithoutCancel(ctx), o.cfg.Client, map[string]any{token: nil}); err != nil {
			o.cfg.Logger.Warn("a challenge that is over was not removed", "err", err)
		}
	}()
	if _, err := o.client.Accept(ctx, authz.Challenges[i]); err != nil {
		return fmt.Errorf("accept the challenge for %s: %w", authz.Identifier.Value, err)
	}
	if _, err := o.client.WaitAuthorization(ctx, authz.URI); err != nil {
		return fmt.Errorf("%s was not found to be ours: %w", authz.Identifier.Value, err)
	}
	return nil
}

// setChallenge adds or, with nil, removes responses, where every peer looks for them.
func setChallenge(ctx context.Context, client kubernetes.Interface, responses map[string]any) error {
	configs := client.CoreV1().ConfigMaps(acmeNamespace)
	patch, err := json.Marshal(map[string]any{"data": responses})
	if err != nil {
		return err
	}
	_, err = configs.Patch(ctx, acmeChallenges, types.MergePatchType, patch, metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		data := map[string]string{}
		for token, r := range responses {
			if s, ok := r.(string); ok {
				data[token] = s
			}
		}
		_, err = configs.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: acmeChallenges}, Data: data}, metav1.CreateOptions{})
	}
	if err != nil {
		return fmt.Errorf("publish the challenge: %w", err)
	}
	return nil
}

// challenge answers the issuer's question for a token; false: there is no such token, and the
// request is somebody else's.
func (h *handler) challenge(w http.ResponseWriter, r *http.Request) bool {
	token, ok := strings.CutPrefix(r.URL.Path, challengePath)
	if !ok || h.cfg.ACME.Directory == "" || r.TLS != nil || !isToken(token) {
		return false
	}
	response, err := h.challenges.response(r.Context(), token)
	if err != nil || response == "" {
		return false
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	// A client that is gone before the answer is no one's problem.
	_, _ = w.Write([]byte(response))
	return true
}

// isToken tells what an issuer could have made: base64url without padding, of at least 128 bits (RFC 8555 8.3).
func isToken(s string) bool {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return len(s) >= 22 && len(s) <= 512 && strings.Trim(s, letters) == ""
}

// newKey makes a key, and gives it in PEM as well.
func newKey() (key *ecdsa.PrivateKey, keyPEM []byte, err error) {
	key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make a key: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encode a key: %w", err)
	}
	return key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), nil
}
