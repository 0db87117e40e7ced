package signin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/coreos/go-oidc"
	"golang.org/x/oauth2"
	"k8s.io/apiserver/pkg/authentication/authenticator"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

// completing is an authenticator that takes the claims that an ID token lacks from the UserInfo endpoint, as
// [authentication.IDTokens] does. OpenID Connect Core 1.0, section 5.4, puts the claims of scopes there, and Authelia
// has them nowhere else by default.
type completing interface {
	AuthenticateWith(ctx context.Context, token string, userInfo func() (authentication.Claims, error)) (*authenticator.Response, bool, error)
}

// authenticate tells whose the ID token raw is, which came with access.
func (i *Issuer) authenticate(ctx context.Context, about metadata, access *oauth2.Token, raw string) (*authenticator.Response, bool, error) {
	tokens, ok := i.tokens.(completing)
	if !ok || about.UserInfo == "" {
		return i.tokens.AuthenticateToken(ctx, raw)
	}
	return tokens.AuthenticateWith(ctx, raw, func() (claims authentication.Claims, err error) {
		if !strings.HasPrefix(about.UserInfo, "https://") {
			return nil, errors.New("the issuer's UserInfo endpoint was not asked, because it is not an https URL")
		}
		info, err := about.provider.UserInfo(oidc.ClientContext(ctx, i.client), oauth2.StaticTokenSource(access))
		if err == nil {
			err = info.Claims(&claims)
		}
		if err != nil {
			return nil, fmt.Errorf("the issuer's UserInfo endpoint failed: %.300v", err)
		}
		return claims, nil
	})
}
