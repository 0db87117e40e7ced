package signin

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/coreos/go-oidc"
	"golang.org/x/oauth2"
)

// metadata is what the issuer says of itself: OpenID Connect Discovery 1.0, section 3.
type metadata struct {
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	UserInfo      string   `json:"userinfo_endpoint"`
	Scopes        []string `json:"scopes_supported"`
	ClientAuth    []string `json:"token_endpoint_auth_methods_supported"`
	NamesItself   bool     `json:"authorization_response_iss_parameter_supported"` // RFC 9207

	provider *oidc.Provider
}

// discover asks the issuer each time, so that people read here that it is away, and not in an error of their browser.
func (i *Issuer) discover(ctx context.Context) (metadata, error) {
	asked := i.asking.DoChan("", func() (any, error) {
		// Not ctx: others may wait for the same answer. The client gives up by itself.
		issuer, err := oidc.NewProvider(oidc.ClientContext(context.Background(), i.client), i.oidc.IssuerURL)
		if err != nil {
			return metadata{}, err
		}
		m := metadata{provider: issuer}
		if err := issuer.Claims(&m); err != nil {
			return metadata{}, fmt.Errorf("read its configuration: %w", err)
		}
		return m, m.validate()
	})
	select {
	case <-ctx.Done():
		return metadata{}, errAway(i.oidc.IssuerURL, ctx.Err())
	case answer := <-asked:
		if answer.Err != nil {
			return metadata{}, errAway(i.oidc.IssuerURL, answer.Err)
		}
		return answer.Val.(metadata), nil
	}
}

// validate refuses addresses that would lead the browser, or the code, over an open line.
func (m metadata) validate() error {
	for _, at := range []string{m.Authorization, m.Token} {
		if u, err := url.Parse(at); err != nil || u.Scheme != "https" || u.Host == "" {
			return errors.New("its configuration lacks an https authorization_endpoint or token_endpoint")
		}
	}
	return nil
}

// clientOf is this cluster as the issuer knows it.
func (i *Issuer) clientOf(about metadata, redirect string) *oauth2.Config {
	return &oauth2.Config{
		ClientID: i.oidc.ClientID, ClientSecret: i.oidc.ClientSecret, RedirectURL: redirect, Scopes: scopes(i.oidc.Scopes, i.oidc.GroupsClaim != "", about.Scopes),
		Endpoint: oauth2.Endpoint{AuthURL: about.Authorization, TokenURL: about.Token, AuthStyle: authStyle(i.oidc.ClientSecret, about.ClientAuth)},
	}
}

// scopes are what to ask for: what is set, or what names people and their groups at most issuers. Some refuse a scope that
// they do not know, so `groups` is asked for only where it is listed.
func scopes(set []string, groups bool, listed []string) []string {
	if len(set) == 0 {
		set = []string{"email", "profile"}
		if groups && slices.Contains(listed, "groups") {
			set = append(set, "groups")
		}
	}
	return append([]string{oidc.ScopeOpenID}, slices.DeleteFunc(slices.Clone(set), func(s string) bool { return s == oidc.ScopeOpenID })...)
}

// authStyle is how to show the secret. It is never tried out, which could use up the code.
func authStyle(secret string, supported []string) oauth2.AuthStyle {
	if secret != "" && (len(supported) == 0 || slices.Contains(supported, "client_secret_basic")) { // the default, says Discovery
		return oauth2.AuthStyleInHeader
	}
	return oauth2.AuthStyleInParams
}
