package authentication

import (
	"context"
	"crypto/ecdsa"
	"errors"

	"gopkg.in/go-jose/go-jose.v2/jwt"
	"k8s.io/kubernetes/pkg/serviceaccount"
)

// TokenKeys are the keys of service account tokens: the first one signs, and what any of them has signed is accepted. It is called
// for each token, and may return others than before. It never returns none.
type TokenKeys func() []*ecdsa.PrivateKey

// FixedKeys are keys that stay.
func FixedKeys(keys ...*ecdsa.PrivateKey) TokenKeys {
	return func() []*ecdsa.PrivateKey { return keys }
}

// Signed tells whether one of the keys has signed a token; it may have run out.
func (k TokenKeys) Signed(token string) bool {
	if checkToken(token) != nil {
		return false
	}
	parsed, err := jwt.ParseSigned(token)
	return err == nil && k.claims(parsed) == nil
}

// claims reads what a token says into these, if one of the keys has signed it.
func (k TokenKeys) claims(token *jwt.JSONWebToken, into ...any) (err error) {
	for _, key := range k() {
		if err = token.Claims(key.Public(), into...); err == nil {
			return nil
		}
	}
	return err
}

// Generator signs tokens of this issuer.
func (k TokenKeys) Generator(issuer string) serviceaccount.TokenGenerator {
	return generator{k, issuer}
}

type generator struct {
	keys   TokenKeys
	issuer string
}

// GenerateToken implements [serviceaccount.TokenGenerator].
func (g generator) GenerateToken(ctx context.Context, claims *jwt.Claims, private any) (string, error) {
	now, err := serviceaccount.JWTTokenGenerator(g.issuer, g.keys()[0])
	if err != nil {
		return "", err
	}
	return now.GenerateToken(ctx, claims, private)
}

// publicKeys shows the public parts to Kubernetes.
type publicKeys struct{ keys TokenKeys }

// AddListener implements [serviceaccount.PublicKeysGetter]. Nobody is told: they are asked for each time.
func (publicKeys) AddListener(serviceaccount.Listener) {}

// GetCacheAgeMaxSeconds implements [serviceaccount.PublicKeysGetter]: others may keep the keys for so long.
func (publicKeys) GetCacheAgeMaxSeconds() int { return 60 }

// GetPublicKeys implements [serviceaccount.PublicKeysGetter].
func (p publicKeys) GetPublicKeys(ctx context.Context, id string) []serviceaccount.PublicKey {
	now, err := p.now()
	if err != nil { // no key of P-256 does that
		return nil
	}
	return now.GetPublicKeys(ctx, id)
}

func (p publicKeys) now() (serviceaccount.PublicKeysGetter, error) {
	var public []any
	for _, key := range p.keys() {
		public = append(public, key.Public())
	}
	if len(public) == 0 {
		return nil, errors.New("there is no key of service account tokens")
	}
	return serviceaccount.StaticPublicKeysGetter(public)
}
