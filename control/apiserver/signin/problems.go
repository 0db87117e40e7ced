package signin

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"golang.org/x/oauth2"
	"gopkg.in/go-jose/go-jose.v2/jwt"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// What goes wrong, in the words of who reads it on the page, with the cure.

func errNotBegun() error {
	return apierrors.NewBadRequest(fmt.Sprintf("this sign-in was not begun in this browser, is over, or has taken longer than %.0f minutes: begin again", Patience.Minutes()))
}

func errAway(issuer string, err error) error {
	var certificate x509.CertificateInvalidError
	if errors.As(err, &certificate) && certificate.Reason == x509.Expired {
		return apierrors.NewServiceUnavailable(fmt.Sprintf("the certificate of %s is not good at this peer's time: check the peer's clock, then the certificate: %.300v", issuer, err))
	}
	return apierrors.NewServiceUnavailable(fmt.Sprintf("this peer gets no good answer from %s: %.300v; if the issuer runs, "+
		"an administrator has to check oidc-issuer-url (also a slash at its end) and oidc-ca-file", issuer, err))
}

// errAnswer is for the errors of RFC 6749, section 4.1.2.1, and OpenID Connect Core, section 3.1.2.6.
func errAnswer(a Answer) error {
	said := a.Error
	if a.Description != "" {
		said += ": " + a.Description
	}
	switch a.Error {
	case "access_denied":
		return apierrors.NewUnauthorized(fmt.Sprintf("it was refused at the issuer, by you or by its rules (%s)", said))
	case "invalid_scope":
		return apierrors.NewUnauthorized(fmt.Sprintf("the issuer does not give this cluster what it asks for; an administrator can change oidc-scopes (%s)", said))
	case "server_error", "temporarily_unavailable":
		return apierrors.NewServiceUnavailable(fmt.Sprintf("the issuer has a problem: try again later (%s)", said))
	}
	return apierrors.NewUnauthorized(fmt.Sprintf("the issuer refuses (%s)", said))
}

// errExchange is for those of RFC 6749, section 5.2.
func errExchange(issuer string, err error) error {
	var refused *oauth2.RetrieveError
	if !errors.As(err, &refused) {
		return errAway(issuer, err)
	}
	said := refused.ErrorCode
	if refused.ErrorDescription != "" {
		said += ": " + refused.ErrorDescription
	}
	switch refused.ErrorCode {
	case "":
		return apierrors.NewServiceUnavailable(fmt.Sprintf("the issuer has a problem: it answers %s", refused.Response.Status))
	case "invalid_grant":
		return apierrors.NewUnauthorized(fmt.Sprintf("the issuer's answer was used before, or is too old: begin again (%s)", said))
	case "invalid_client", "unauthorized_client":
		return apierrors.NewUnauthorized(fmt.Sprintf("the issuer does not know this cluster; an administrator has to check oidc-client-id and oidc-client-secret-file (%s)", said))
	}
	return apierrors.NewUnauthorized(fmt.Sprintf("the issuer refuses (%s)", said))
}

func errNoIDToken() error {
	return apierrors.NewUnauthorized("the issuer says that you have signed in, but not who you are: it sends no ID token")
}

func errOtherIssuer(said, want string) error {
	return apierrors.NewUnauthorized(fmt.Sprintf("the answer is of the issuer %q, not of %q; an administrator has to check oidc-issuer-url", said, want))
}

func errClock(said jwt.Claims, now time.Time) error {
	good := "until " + said.Expiry.Time().UTC().Format(time.RFC3339)
	if said.NotBefore != nil {
		good = "from " + said.NotBefore.Time().UTC().Format(time.RFC3339) + " " + good
	}
	return apierrors.NewUnauthorized(fmt.Sprintf("the issuer's token is good %s, and here it is %s: one of the clocks is wrong", good, now.UTC().Format(time.RFC3339)))
}

func errIDToken(err error) error {
	return apierrors.NewUnauthorized(fmt.Sprintf("the issuer's token is not accepted: %v", err))
}

func errNonce() error {
	return apierrors.NewUnauthorized("the issuer's token was made for another sign-in: begin again")
}
