package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	rfc8555 "github.com/mholt/acmez/v3/acme"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/network/ingress/acme/dns01"
)

// orderTimeout is for one certificate, most of it for slow name servers.
const orderTimeout = 15*time.Minute + dns01.MaxCached

// attempt is one order. It is for one goroutine.
type attempt struct {
	cfg      Config
	accounts *accounts
	journal  *journal
	client   *rfc8555.Client
	pace     *pace

	secret   types.NamespacedName
	have     stored
	hosts    []string
	replaces bool // the issuer knows the certificate that there is

	account rfc8555.Account
	tokens  []string // of http-01, and records of dns-01, that may have been published
	records []dns01.Record
}

func (m *Manager) newOrder(secret types.NamespacedName, have stored, mem memory) *attempt {
	o := &attempt{
		cfg: m.cfg, accounts: m.accounts, journal: m.journal, secret: secret, have: have, hosts: mem.hosts,
		replaces: mem.advice.secret == have.id() && !mem.advice.renew.IsZero(),
	}
	o.client, o.pace = newClient(m.cfg)
	return o
}

// run returns the certificate that it has stored. It returns neither that nor an error if the Secret is not what the
// plan saw: a cache is a moment behind, also behind the last order.
func (o *attempt) run(ctx context.Context) (*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	secrets := o.cfg.Client.CoreV1().Secrets(o.secret.Namespace)
	current, err := read(ctx, secrets, o.secret.Name)
	if err != nil || storedIn(current).id() != o.have.id() {
		return nil, err
	}
	if current != nil && current.Immutable != nil && *current.Immutable {
		return nil, errors.New("the Secret is immutable: delete it")
	}
	if o.account, err = o.accounts.get(ctx, o.client); err != nil {
		return nil, err
	}
	placed, err := o.place(ctx)
	if err != nil {
		return nil, fmt.Errorf("order: %w", err)
	}
	if err := o.authorize(ctx, placed.Authorizations); err != nil {
		return nil, err
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return nil, err
	}
	chain, err := o.finalize(ctx, placed, key)
	if err != nil {
		return nil, err
	}
	cert, err := tls.X509KeyPair(chain, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("read the issuer's certificate: %w", err)
	}
	if err := store(ctx, secrets, o.secret.Name, o.cfg.Directory, chain, keyPEM); err != nil {
		return nil, err
	}
	return cert.Leaf, nil
}

// place makes the order. Naming the certificate that it replaces frees it from rate limits; an issuer refuses that
// if another account ordered the old one, or if an earlier order has named it.
func (o *attempt) place(ctx context.Context) (rfc8555.Order, error) {
	var plain rfc8555.Order
	for _, host := range o.hosts {
		plain.Identifiers = append(plain.Identifiers, rfc8555.Identifier{Type: "dns", Value: host})
	}
	if o.replaces {
		renewal, err := rfc8555.Order{Identifiers: slices.Clone(plain.Identifiers)}, error(nil)
		if renewal.Replaces, err = rfc8555.ARIUniqueIdentifier(o.have.leaf); err == nil {
			renewal, err = o.client.NewOrder(ctx, o.account, renewal)
		}
		if err == nil || !o.pace.until.IsZero() {
			return renewal, err
		}
	}
	return o.client.NewOrder(ctx, o.account, plain)
}

// proof is a challenge that has been published.
type proof struct {
	authz     rfc8555.Authorization
	challenge rfc8555.Challenge
	record    dns01.Challenge // of dns-01
}

// authorize publishes all challenges before the issuer looks at one. A name and its wildcard need two values at one
// name, and the issuer's resolver would keep the first answer.
func (o *attempt) authorize(ctx context.Context, urls []string) error {
	var proofs []proof
	for _, url := range urls {
		authz, err := o.client.GetAuthorization(ctx, o.account, url)
		if err != nil {
			return fmt.Errorf("read an authorization: %w", err)
		}
		if authz.Status == rfc8555.StatusValid {
			continue
		}
		p, err := o.publish(ctx, authz)
		if err != nil {
			return err
		}
		proofs = append(proofs, p)
	}
	for _, p := range proofs {
		if p.challenge.Type == rfc8555.ChallengeTypeDNS01 {
			if err := o.cfg.DNS.Await(ctx, p.record); err != nil {
				return err
			}
		}
	}
	for _, p := range proofs {
		if p.challenge.Status == rfc8555.StatusProcessing { // the leader before has asked for it
			continue
		}
		tried, err := o.client.InitiateChallenge(ctx, o.account, p.challenge)
		if err != nil {
			return fmt.Errorf("accept the challenge for %s: %w", p.authz.IdentifierValue(), err)
		}
		if tried.Status == rfc8555.StatusPending && tried.Error != nil { // step-ca tries once, and leaves it pending
			return p.failed(*tried.Error)
		}
	}
	for _, p := range proofs {
		if last, err := o.client.PollAuthorization(ctx, o.account, p.authz); err != nil {
			return p.failed(withReason(err, last))
		}
	}
	return nil
}

func (p proof) failed(why error) error {
	return fmt.Errorf("%s was not found to be ours: %w", p.authz.IdentifierValue(), why)
}

// withReason adds to a timeout what an issuer that is still trying has met so far (RFC 8555 8.2).
func withReason(err error, last rfc8555.Authorization) error {
	for _, c := range last.Challenges {
		if c.Error != nil && last.Status == rfc8555.StatusPending {
			return fmt.Errorf("%w: %w", err, *c.Error)
		}
	}
	return err
}

func (o *attempt) publish(ctx context.Context, authz rfc8555.Authorization) (p proof, err error) {
	kind := rfc8555.ChallengeTypeHTTP01
	if o.cfg.DNS.Proves(authz.Identifier.Value) {
		kind = rfc8555.ChallengeTypeDNS01
	}
	i := slices.IndexFunc(authz.Challenges, func(c rfc8555.Challenge) bool { return c.Type == kind })
	if i < 0 {
		return p, fmt.Errorf("the issuer offers no challenge %s for %s", kind, authz.IdentifierValue())
	}
	p = proof{authz: authz, challenge: authz.Challenges[i]}
	p.challenge.Error = nil // of an earlier try; the next answer is decoded over it
	if kind == rfc8555.ChallengeTypeHTTP01 {
		o.tokens = append(o.tokens, p.challenge.Token)
		return p, o.journal.addToken(ctx, p.challenge.Token, p.challenge.KeyAuthorization)
	}
	if p.record, err = o.cfg.DNS.Locate(ctx, authz.Identifier.Value, p.challenge.DNS01KeyAuthorization()); err != nil {
		return p, err
	}
	o.records = append(o.records, p.record.Record)
	return p, o.journal.addRecord(ctx, p.record.Record)
}

// withdraw removes what the order has published.
func (o *attempt) withdraw(ctx context.Context) error {
	return o.journal.remove(ctx, o.tokens, o.records)
}

// finalize returns the certificate with its chain, in PEM.
func (o *attempt) finalize(ctx context.Context, placed rfc8555.Order, key *ecdsa.PrivateKey) ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: o.hosts}, key)
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	if placed, err = o.client.FinalizeOrder(ctx, o.account, placed, csr); err != nil {
		return nil, fmt.Errorf("finalize: %w", err)
	}
	chains, err := o.client.GetCertificateChain(ctx, o.account, placed.Certificate)
	if err != nil {
		return nil, fmt.Errorf("fetch the certificate: %w", err)
	}
	return chains[0].ChainPEM, nil // the first is the issuer's default
}
