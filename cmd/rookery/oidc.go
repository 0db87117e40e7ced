package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

// oidcConfig are the settings of an OpenID Connect issuer, named as kube-apiserver's flags where it has them.
type oidcConfig struct {
	authentication.OIDC
	CAFile, SecretFile string
}

func (c *oidcConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.IssuerURL, "oidc-issuer-url", "", "https URL of an OpenID Connect issuer whose users the API takes (default: none)")
	f.StringVar(&c.ClientID, "oidc-client-id", "", "the audience that the issuer's tokens must have")
	f.StringVar(&c.UsernameClaim, "oidc-username-claim", "sub", "claim that names the user")
	f.StringVar(&c.UsernamePrefix, "oidc-username-prefix", "", "prefix of the user's name; - is none (default: the issuer and #, nothing for the claim email)")
	f.BoolVar(&c.AllowUnverifiedEmail, "oidc-allow-unverified-email", false, "take the claim email as a name although the issuer has not verified it")
	f.StringVar(&c.GroupsClaim, "oidc-groups-claim", "", "claim that names the user's groups (default: none)")
	f.StringVar(&c.GroupsPrefix, "oidc-groups-prefix", "", "prefix of each group's name")
	f.StringToStringVar(&c.RequiredClaims, "oidc-required-claim", nil, "claims that a token must have, CLAIM=VALUE")
	f.StringVar(&c.CAFile, "oidc-ca-file", "", "PEM of the CA that signed the issuer's TLS certificate (default: the CAs that the machine trusts)")
	f.StringSliceVar(&c.SigningAlgs, "oidc-signing-algs", []string{"RS256"}, "signature algorithms that are accepted")
	f.StringVar(&c.SecretFile, "oidc-client-secret-file", "", "file with the secret that the issuer has given this client, for sign-in on the console (default: none, a public client)")
	f.StringSliceVar(&c.Scopes, "oidc-scopes", nil, "what the console asks the issuer for beside openid (default: email and profile; groups too, if there is an oidc-groups-claim and the issuer lists that scope)")
}

// load is the issuer that the configuration asks for; nil: none.
func (c oidcConfig) load() (*authentication.OIDC, error) {
	if c.IssuerURL == "" {
		if c.ClientID != "" || c.CAFile != "" || c.UsernamePrefix != "" || c.GroupsClaim != "" || c.GroupsPrefix != "" || len(c.RequiredClaims) > 0 || c.SecretFile != "" || len(c.Scopes) > 0 ||
			c.AllowUnverifiedEmail {
			return nil, errors.New("oidc settings without oidc-issuer-url: set that too, or remove them")
		}
		return nil, nil
	}
	o := c.OIDC
	if c.CAFile != "" {
		text, err := cli.ReadText(c.CAFile, nil)
		if err != nil {
			return nil, fmt.Errorf("oidc-ca-file: %w", err)
		}
		if o.CA = []byte(text); text == "" {
			return nil, fmt.Errorf("oidc-ca-file: %s is empty", c.CAFile)
		}
	}
	if c.SecretFile != "" {
		secret, err := cli.ReadText(c.SecretFile, nil)
		if err != nil {
			return nil, fmt.Errorf("oidc-client-secret-file: %w", err)
		}
		if o.ClientSecret = strings.TrimSpace(secret); o.ClientSecret == "" {
			return nil, fmt.Errorf("oidc-client-secret-file: %s is empty", c.SecretFile)
		}
	}
	return &o, o.Validate()
}
