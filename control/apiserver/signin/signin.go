// Package signin signs people in at an OpenID Connect issuer through their browser: the authorization code flow of OpenID
// Connect Core 1.0 with PKCE, as RFC 9700 wants it. The API calls it for the console's page, and makes the session.
package signin

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"
	"gopkg.in/go-jose/go-jose.v2/jwt"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

const (
	// Patience is how long people may take at the issuer: they may have to find their phone.
	Patience = 10 * time.Minute
	// issuerPatience is how long one request to the issuer may take.
	issuerPatience = 10 * time.Second
)

// Issuer is where people sign in. It remembers nothing of them: what has to be known when they come back is in their
// browser, sealed with a key that every peer has, so any peer may get the answer.
type Issuer struct {
	oidc   authentication.OIDC
	tokens authenticator.Token
	seal   seal
	client *http.Client
	asking singleflight.Group // so that many people who begin ask the issuer no more often than one
}

// New signs in at the issuer of o, which has to be valid. tokens verifies its ID tokens, and keys are the same on every
// peer. It asks nobody yet.
func New(o authentication.OIDC, tokens authenticator.Token, keys authentication.TokenKeys) *Issuer {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if o.CA != nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(o.CA)
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return &Issuer{oidc: o, tokens: tokens, seal: seal{keys}, client: &http.Client{Transport: transport, Timeout: issuerPatience}}
}

// Name is what people know the issuer by: its host.
func (i *Issuer) Name() string {
	u, err := url.Parse(i.oidc.IssuerURL)
	if err != nil {
		return i.oidc.IssuerURL
	}
	return u.Hostname()
}

// begun is a sign-in that waits for the issuer's answer.
type begun struct {
	State    string    `json:"state"`    // the answer is to this browser
	Nonce    string    `json:"nonce"`    // the ID token is for this sign-in
	Verifier string    `json:"verifier"` // the code is of no use to others
	Redirect string    `json:"redirect"`
	Until    time.Time `json:"until"`
}

// Begin returns where the browser has to go, and what it has to keep for [Issuer.Finish]. The issuer sends it back to
// redirect, if it knows that address. An error is an API status, for the person to read.
func (i *Issuer) Begin(ctx context.Context, redirect string) (to, keep string, _ error) {
	about, err := i.discover(ctx)
	if err != nil {
		return "", "", err
	}
	b := begun{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Redirect: redirect, Until: time.Now().Add(Patience)}
	if keep, err = i.seal.close(b); err != nil {
		return "", "", err
	}
	client := i.clientOf(about, redirect)
	return client.AuthCodeURL(b.State, oauth2.S256ChallengeOption(b.Verifier), oauth2.SetAuthURLParam("nonce", b.Nonce)), keep, nil
}

// Answer is what the issuer has put into the address that it sent the browser back to: RFC 6749, section 4.1.2, and RFC 9207.
type Answer struct {
	Code        string `json:"code"`
	State       string `json:"state"`
	Issuer      string `json:"iss"`
	Error       string `json:"error"`
	Description string `json:"error_description"`
}

// Finish returns who has signed in, given what the browser kept since [Issuer.Begin]. An error is an API status, for the
// person to read.
func (i *Issuer) Finish(ctx context.Context, kept string, a Answer) (user.Info, error) {
	b, ok := i.seal.open(kept)
	if !ok || time.Now().After(b.Until) || subtle.ConstantTimeCompare([]byte(a.State), []byte(b.State)) != 1 {
		return nil, errNotBegun()
	}
	if a.Issuer != "" && a.Issuer != i.oidc.IssuerURL {
		return nil, errOtherIssuer(a.Issuer, i.oidc.IssuerURL)
	}
	if a.Error != "" {
		return nil, errAnswer(a)
	}
	about, err := i.discover(ctx)
	if err != nil {
		return nil, err
	}
	if about.NamesItself && a.Issuer == "" {
		return nil, errOtherIssuer(a.Issuer, i.oidc.IssuerURL)
	}
	token, err := i.clientOf(about, b.Redirect).Exchange(context.WithValue(ctx, oauth2.HTTPClient, i.client), a.Code, oauth2.VerifierOption(b.Verifier))
	if err != nil {
		return nil, errExchange(i.oidc.IssuerURL, err)
	}
	return i.verify(ctx, about, token, b.Nonce)
}

// verify tells whose an ID token is, as the API does, if it was made for this sign-in.
func (i *Issuer) verify(ctx context.Context, about metadata, token *oauth2.Token, nonce string) (user.Info, error) {
	raw, ok := token.Extra("id_token").(string)
	if !ok {
		return nil, errNoIDToken()
	}
	parsed, err := jwt.ParseSigned(raw)
	if err != nil {
		return nil, errIDToken(err)
	}
	var said jwt.Claims
	var also struct {
		Nonce string `json:"nonce"`
	}
	if err := parsed.UnsafeClaimsWithoutVerification(&said, &also); err != nil { // the next step verifies them
		return nil, errIDToken(err)
	}
	who, ok, err := i.authenticate(ctx, about, token, raw)
	switch now := time.Now(); {
	case err != nil && said.Expiry != nil && (now.After(said.Expiry.Time()) || now.Before(said.NotBefore.Time())):
		return nil, errClock(said, now)
	case err != nil:
		return nil, errIDToken(err)
	case !ok:
		return nil, errOtherIssuer(said.Issuer, i.oidc.IssuerURL)
	case subtle.ConstantTimeCompare([]byte(also.Nonce), []byte(nonce)) != 1:
		return nil, errNonce()
	}
	return who.User, nil
}
