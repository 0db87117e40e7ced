package authentication

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	jose "gopkg.in/go-jose/go-jose.v2"
	"gopkg.in/go-jose/go-jose.v2/jwt"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
)

// SessionExtra is in what is known of a user who has shown a token of [Sessions]: [Link] or [Session].
const SessionExtra = "rookery.io/session"

// LatestExtra is the end of what the user has shown at first, in RFC 3339; absent: it has none. No later token outlasts it.
const LatestExtra = "rookery.io/session-latest"

// Further extras of such a user; [SessionOf] reads them.
const (
	idExtra      = "rookery.io/session-id"
	expiresExtra = "rookery.io/session-expires"
)

// What a token of [Sessions] is for.
const (
	Link    = "link"    // in an address, to begin a session with
	Session = "session" // of a browser
)

// sessionIssuer is never asked for anything: only this cluster reads these tokens.
const sessionIssuer = "https://rookery.io/session"

// passwordIssuer is that of sessions that began with a password.
const passwordIssuer = sessionIssuer + "/password"

// Sessions gives users who have shown who they are tokens that say so, for browsers, which cannot choose a client
// certificate. Every peer knows them, because every peer has the keys.
type Sessions struct{ keys TokenKeys }

// NewSessions signs as service account tokens are signed.
func NewSessions(keys TokenKeys) Sessions { return Sessions{keys} }

type sessionClaims struct {
	Groups []string `json:"groups,omitempty"`
	Use    string   `json:"use"`
	Latest string   `json:"latest,omitempty"`
	ID     string   `json:"sid,omitempty"`
}

// Shown is what a token of [Sessions] says of itself.
type Shown struct {
	Use     string // [Link] or [Session]
	ID      string // the same in a link and in the sessions that were begun with it
	Expires time.Time
}

// SessionOf tells which token of [Sessions] a user has shown; false: none. u may be nil.
func SessionOf(u user.Info) (Shown, bool) {
	if u == nil {
		return Shown{}, false
	}
	extra := u.GetExtra()
	use, id, expires := extra[SessionExtra], extra[idExtra], extra[expiresExtra]
	if len(use) != 1 || len(id) != 1 || len(expires) != 1 {
		return Shown{}, false
	}
	at, err := time.Parse(time.RFC3339, expires[0])
	return Shown{Use: use[0], ID: id[0], Expires: at}, err == nil
}

// Issue makes a token for a user: a Link or a Session. latest is for [LatestExtra]; zero: there is none.
// If the user has shown a link, the token has that link's ID.
func (s Sessions) Issue(u user.Info, use string, until, latest time.Time) (string, error) {
	shown, _ := SessionOf(u)
	return s.Sign(u, Shown{Use: use, ID: cmp.Or(shown.ID, rand.Text()), Expires: until}, latest)
}

// Sign is [Sessions.Issue] for a token with a given ID.
func (s Sessions) Sign(u user.Info, what Shown, latest time.Time) (string, error) {
	issuer, claims := sessionIssuer, sessionClaims{Groups: u.GetGroups(), Use: what.Use, ID: what.ID}
	if accounts.ByPassword(what.ID) {
		issuer = passwordIssuer
	}
	if !latest.IsZero() {
		claims.Latest = latest.Format(time.RFC3339)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: s.keys()[0]}, nil)
	if err != nil {
		return "", fmt.Errorf("sign a session: %w", err)
	}
	token, err := jwt.Signed(signer).
		Claims(jwt.Claims{Issuer: issuer, Subject: u.GetName(), Expiry: jwt.NewNumericDate(what.Expires)}).
		Claims(claims).CompactSerialize()
	if err != nil {
		return "", fmt.Errorf("sign a session: %w", err)
	}
	return token, nil
}

// AuthenticateToken implements [authenticator.Token].
func (s Sessions) AuthenticateToken(_ context.Context, token string) (*authenticator.Response, bool, error) {
	parsed, err := jwt.ParseSigned(token)
	if err != nil {
		return nil, false, nil
	}
	var who jwt.Claims
	var what sessionClaims
	if parsed.UnsafeClaimsWithoutVerification(&who) != nil || who.Issuer != sessionIssuer && who.Issuer != passwordIssuer {
		return nil, false, nil // somebody else's
	}
	if err := s.keys.claims(parsed, &who, &what); err != nil {
		return nil, false, fmt.Errorf("session: %w", err)
	}
	if err := who.ValidateWithLeeway(jwt.Expected{Time: time.Now()}, 0); err != nil {
		return nil, false, fmt.Errorf("session: %w", err)
	}
	if what.ID == "" {
		return nil, false, errors.New("session: the token has no ID")
	}
	expires := who.Expiry.Time().UTC().Format(time.RFC3339)
	extra := map[string][]string{SessionExtra: {what.Use}, idExtra: {what.ID}, expiresExtra: {expires}}
	if what.Latest != "" {
		extra[LatestExtra] = []string{what.Latest}
	}
	return &authenticator.Response{User: &user.DefaultInfo{Name: who.Subject, Groups: what.Groups, Extra: extra}}, true, nil
}

// unlessEnded refuses the tokens of sessions that have expired or were ended. It stands before the cache of tokens, so
// that this takes effect at once. ended may be nil.
func unlessEnded(tokens authenticator.Token, ended func(user, id string) bool) authenticator.Token {
	return authenticator.TokenFunc(func(ctx context.Context, token string) (*authenticator.Response, bool, error) {
		resp, ok, err := tokens.AuthenticateToken(ctx, token)
		if !ok || err != nil {
			return resp, ok, err
		}
		switch shown, isSession := SessionOf(resp.User); {
		case !isSession:
		case time.Now().After(shown.Expires):
			return nil, false, fmt.Errorf("session: %w", jwt.ErrExpired)
		case ended != nil && ended(resp.User.GetName(), shown.ID):
			return nil, false, errors.New("session: its user has signed out")
		}
		return resp, true, nil
	})
}
