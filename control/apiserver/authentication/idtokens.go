package authentication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	jose "gopkg.in/go-jose/go-jose.v2/jwt"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/server/dynamiccertificates"
	"k8s.io/apiserver/plugin/pkg/authenticator/token/oidc"
)

const (
	// issuerPatience is how long a request waits for the issuer's discovery document,
	// when this peer has not seen it yet.
	issuerPatience = 5 * time.Second
	// issuerPause is how long an issuer that did not answer is left alone.
	issuerPause = 5 * time.Second
)

// IDTokens takes the ID tokens of an OIDC issuer. Kubernetes' own authenticator
// begins to ask the issuer when it is made, and does so every ten seconds until it
// answers. Here it is made by the first token that claims to be the issuer's, and
// given up if the issuer does not answer, so that a site without a way out neither
// waits at the start nor fills its log.
type IDTokens struct {
	oidc OIDC // with its defaults
	life context.Context

	mu    sync.Mutex
	known authenticator.Token // nil: the issuer has not answered yet
	try   *attempt            // the last one; nil: none yet
}

// attempt is one try to reach the issuer.
type attempt struct {
	done  chan struct{} // closed at its end
	ended time.Time     // valid, as err is, after done
	err   error
}

// NewIDTokens takes those of o, which has to be valid, until life ends. It asks nobody yet.
func NewIDTokens(life context.Context, o OIDC) *IDTokens {
	return &IDTokens{oidc: o.withDefaults(), life: life}
}

// AuthenticateToken implements [authenticator.Token].
func (t *IDTokens) AuthenticateToken(ctx context.Context, token string) (*authenticator.Response, bool, error) {
	return t.AuthenticateWith(ctx, token, nil)
}

// AuthenticateWith is AuthenticateToken for a caller who can ask the issuer's UserInfo endpoint. userInfo, which may be
// nil, is called only if the token is valid and lacks a claim that the settings name. What an administrator has to
// change is a [ClaimError].
func (t *IDTokens) AuthenticateWith(ctx context.Context, token string, userInfo func() (Claims, error)) (*authenticator.Response, bool, error) {
	claims, algorithm, ok := t.parse(token)
	if !ok {
		return nil, false, nil
	}
	if !slices.Contains(t.oidc.SigningAlgs, algorithm) {
		return nil, false, errAlgorithm(algorithm)
	}
	verify, err := t.ready(ctx)
	if err != nil {
		return nil, false, err
	}
	resp, ok, err := verify.AuthenticateToken(ctx, token)
	if !ok || err != nil {
		return nil, false, err
	}
	var unasked error // the token alone may do, without groups
	if userInfo != nil && len(t.oidc.lacking(claims)) > 0 {
		var info Claims
		if info, unasked = userInfo(); unasked == nil {
			if claims, err = t.oidc.complete(claims, info); err != nil {
				return nil, false, err
			}
		}
	}
	u, err := t.oidc.user(claims, resp.User.GetGroups())
	if err != nil {
		return nil, false, errors.Join(err, unasked)
	}
	return &authenticator.Response{User: u}, true, nil
}

func errAlgorithm(name string) error {
	if strings.HasPrefix(name, "HS") {
		return claimErrorf("the issuer signs its tokens with the client's secret (%.8s): give it a key pair (authentik: the provider's Signing Key)", name)
	}
	return claimErrorf("the token is signed with %.8q, which is not among oidc-signing-algs: add it there if the issuer uses it", name)
}

// parse reads a token; ok: it says that it is the issuer's. Nothing is verified yet.
func (t *IDTokens) parse(token string) (claims Claims, algorithm string, ok bool) {
	parsed, err := jose.ParseSigned(token)
	if err != nil || len(parsed.Headers) != 1 || parsed.UnsafeClaimsWithoutVerification(&claims) != nil {
		return nil, "", false
	}
	// Google's tokens may leave out the scheme; upstream knows that too.
	issuer := claims.text("iss")
	return claims, parsed.Headers[0].Algorithm, issuer == t.oidc.IssuerURL || "https://"+issuer == t.oidc.IssuerURL && issuer == "accounts.google.com"
}

// ready returns the authenticator, waiting for the issuer to answer if it has not yet.
func (t *IDTokens) ready(ctx context.Context) (authenticator.Token, error) {
	t.mu.Lock()
	if t.known != nil {
		defer t.mu.Unlock()
		return t.known, nil
	}
	a := t.try
	if a == nil || a.isOver() && time.Since(a.ended) > issuerPause {
		a = &attempt{done: make(chan struct{})}
		t.try = a
		go t.reach(a)
	}
	t.mu.Unlock()
	select {
	case <-a.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if a.err != nil {
		return nil, fmt.Errorf("the OIDC issuer %s does not answer, so its tokens cannot be verified: %w", t.oidc.IssuerURL, a.err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.known, nil
}

func (a *attempt) isOver() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// reach makes the authenticator and waits until it has the issuer's discovery document.
func (t *IDTokens) reach(a *attempt) {
	defer close(a.done)
	life, giveUp := context.WithCancel(t.life)
	known, err := t.begin(life)
	if err != nil {
		giveUp()
		a.err, a.ended = err, time.Now()
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	context.AfterFunc(t.life, giveUp)
	t.known = known
}

func (t *IDTokens) begin(life context.Context) (authenticator.Token, error) {
	options := oidc.Options{JWTAuthenticator: t.oidc.verifier(), SupportedSigningAlgs: t.oidc.SigningAlgs, DisallowedIssuers: []string{Issuer}, Compiler: noExpressions{}}
	if t.oidc.CA != nil {
		ca, err := dynamiccertificates.NewStaticCAContent("oidc-ca-file", t.oidc.CA)
		if err != nil {
			return nil, fmt.Errorf("read oidc-ca-file: %w", err)
		}
		options.CAContentProvider = ca
	}
	known, err := oidc.New(life, options)
	if err != nil {
		return nil, err
	}
	deadline := time.After(issuerPatience)
	for first := known.HealthCheck(); ; {
		wait := known.HealthCheck()
		if wait == nil {
			return known, nil
		}
		if errors.Unwrap(wait) != errors.Unwrap(first) { // an answer, and the next try would be in ten seconds
			return nil, wait
		}
		select {
		case <-life.Done():
			return nil, errors.New("this peer is shutting down")
		case <-deadline:
			return nil, wait
		case <-time.After(10 * time.Millisecond):
		}
	}
}
