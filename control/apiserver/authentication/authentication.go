// Package authentication tells who calls the API.
package authentication

import (
	"crypto/x509"
	"fmt"
	"time"

	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	authgroup "k8s.io/apiserver/pkg/authentication/group"
	"k8s.io/apiserver/pkg/authentication/request/anonymous"
	"k8s.io/apiserver/pkg/authentication/request/bearertoken"
	"k8s.io/apiserver/pkg/authentication/request/union"
	"k8s.io/apiserver/pkg/authentication/request/websocket"
	tokencache "k8s.io/apiserver/pkg/authentication/token/cache"
	tokenunion "k8s.io/apiserver/pkg/authentication/token/union"
	typedv1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/kubernetes/pkg/serviceaccount"
)

// Config says who is known.
type Config struct {
	// Components authenticates those of this process. Required.
	Components authenticator.Request
	// ClientCAs verifies client certificates; nil: there are none. Revoked tells whether a
	// peer's is refused nevertheless; nil: none is.
	ClientCAs func() *x509.CertPool
	Revoked   func(*x509.Certificate) bool
	// TokenKeys verify service account tokens. Required. Bound finds what they are bound
	// to, and Secrets is told on which day the token of a Secret was last used.
	TokenKeys TokenKeys
	Bound     serviceaccount.ServiceAccountTokenGetter
	Secrets   typedv1.SecretsGetter
	// IDTokens are those of an OIDC issuer, whose users are known too. nil: there is none.
	IDTokens *IDTokens
	// SessionEnded tells whether a user has signed out of the session with that ID. It must not block. nil: nobody has.
	SessionEnded func(user, id string) bool
	// OpenPaths are answered to anybody.
	OpenPaths []string
}

// New tells who is calling: a component of this process, the holder of a client
// certificate, a service account, a browser's session, or a user of the OIDC issuer. A wrong token or
// certificate is refused; it never becomes an anonymous caller.
func New(cfg Config) (authenticator.Request, error) {
	ofSecrets, err := serviceaccount.NewLegacyValidator(true, cfg.Bound, cfg.Secrets)
	if err != nil {
		return nil, fmt.Errorf("build authenticator of Secrets' tokens: %w", err)
	}
	audience, keys := authenticator.Audiences{Issuer}, publicKeys{cfg.TokenKeys}
	all := []authenticator.Token{
		serviceaccount.JWTTokenAuthenticator([]string{serviceaccount.LegacyIssuer}, keys, audience, ofSecrets),
		serviceaccount.JWTTokenAuthenticator([]string{Issuer}, keys, audience, serviceaccount.NewValidator(cfg.Bound)),
	}
	all = append(all, NewSessions(cfg.TokenKeys))
	if cfg.IDTokens != nil { // after service accounts, which must never wait for it
		all = append(all, authenticator.WrapAudienceAgnosticToken(audience, cfg.IDTokens))
	}
	// 10 s, as kube-apiserver: a deleted pod's token may work that much longer.
	tokens := unlessEnded(tokencache.New(tokenunion.NewFailOnError(all...), false, 10*time.Second, 0), cfg.SessionEnded)
	tokens = withTokenLimits(tokens)

	known := []authenticator.Request{cfg.Components}
	if cfg.ClientCAs != nil {
		known = append(known, newCertificates(cfg.ClientCAs, cfg.Revoked))
	}
	known = append(known, bearertoken.New(tokens), websocket.NewProtocolAuthenticator(tokens))

	open := make([]apiserver.AnonymousAuthCondition, 0, len(cfg.OpenPaths))
	for _, p := range cfg.OpenPaths {
		open = append(open, apiserver.AnonymousAuthCondition{Path: p})
	}
	return union.NewFailOnError(
		authgroup.NewAuthenticatedGroupAdder(union.NewFailOnError(known...)),
		anonymous.NewAuthenticator(open),
	), nil
}
