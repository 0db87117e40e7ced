package apiserver

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/apiserver/signin"
)

const (
	// SignInPath is where a browser begins to sign in at the OIDC issuer, by POST. GET says at which one.
	SignInPath = SessionPath + "/oidc"
	// signInAnswerPath takes what the issuer has answered.
	signInAnswerPath = SignInPath + "/answer"

	// signInCookie has a sign-in until it is over. The browser keeps such a name to this host and TLS.
	signInCookie = "__Host-rookery-sign-in"

	// signedInAnnotation names in the audit log who has got a session; the request itself is anonymous.
	signedInAnnotation = "rookery.io/signed-in"
)

// signIn answers to anybody at SignInPath and below, and at passwordPath.
func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	var answer any
	err := http.NewCrossOriginProtection().Check(r)
	switch {
	case err != nil:
		err = apierrors.NewBadRequest(fmt.Sprintf("sign in on this peer's own page: %v", err))
	case r.URL.Path == SignInPath && r.Method == http.MethodGet:
		answer = s.signInOffer()
	case r.URL.Path == passwordPath && r.Method == http.MethodGet:
		answer = map[string]string{"challenge": s.users.Challenge()}
	case r.Method != http.MethodPost:
		err = apierrors.NewBadRequest("sign in with POST")
	case r.URL.Path == passwordPath:
		answer, err = s.signInByPassword(w, r)
	case s.issuer == nil:
		err = apierrors.NewBadRequest("this peer has no OpenID Connect issuer: oidc-issuer-url is not set")
	case r.URL.Path == SignInPath:
		answer, err = s.beginSignIn(w, r)
	default:
		answer, err = s.finishSignIn(w, r)
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	s.answerOnce(w, answer)
}

// SignInOffer says at which issuer people can sign in; empty: there is none.
type SignInOffer struct {
	Name string `json:"name"`
}

func (s *Server) signInOffer() SignInOffer {
	if s.issuer == nil {
		return SignInOffer{}
	}
	return SignInOffer{s.issuer.Name()}
}

// SignInBegun says where the browser has to go now.
type SignInBegun struct {
	URL string `json:"url"`
}

func (s *Server) beginSignIn(w http.ResponseWriter, r *http.Request) (SignInBegun, error) {
	back := url.URL{Scheme: "https", Host: r.Host, Path: s.cfg.ConsolePath}
	to, keep, err := s.issuer.Begin(r.Context(), back.String())
	if err != nil {
		return SignInBegun{}, err
	}
	setCookie(w, signInCookie, keep, int(signin.Patience.Seconds()))
	return SignInBegun{to}, nil
}

func (s *Server) finishSignIn(w http.ResponseWriter, r *http.Request) (SessionToken, error) {
	var answer signin.Answer
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSignInBytes)).Decode(&answer); err != nil {
		return SessionToken{}, apierrors.NewBadRequest(fmt.Sprintf("the issuer's answer is not readable: %v", err))
	}
	kept := ""
	if c, err := r.Cookie(signInCookie); err == nil { // else the sign-in is none of this browser's, which Finish says
		kept = c.Value
	}
	setCookie(w, signInCookie, "", -1) // an answer is good once
	u, err := s.issuer.Finish(r.Context(), kept, answer)
	if err != nil {
		return SessionToken{}, err
	}
	begun, err := s.beginSession(r, u, rand.Text(), time.Now().Add(sessionLasts))
	begun.Warning = s.withoutGroups(u)
	return begun, err
}

// withoutGroups warns who may wonder why they see nothing.
func (s *Server) withoutGroups(u user.Info) string {
	if s.cfg.OIDC.GroupsClaim == "" || len(u.GetGroups()) > 0 {
		return ""
	}
	return fmt.Sprintf("The issuer sent no groups for you, so you may only do what %s may. If that is too little, "+
		"an administrator can check oidc-groups-claim (%s) and oidc-scopes.", u.GetName(), s.cfg.OIDC.GroupsClaim)
}

// setCookie has the browser keep a value for so many seconds; -1: forget it. Only the page's own requests carry it, not
// the way back from the issuer.
func setCookie(w http.ResponseWriter, name, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode})
}

// withClaimErrors answers in place of unauthorized where an ID token is refused because of a setting, here or at the
// issuer: kubectl shows the message, which has the cure.
func (s *Server) withClaimErrors(unauthorized http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok && s.idTokens != nil {
			if _, _, err := s.idTokens.AuthenticateToken(r.Context(), token); errors.As(err, new(authentication.ClaimError)) {
				s.fail(w, r, apierrors.NewUnauthorized(err.Error()))
				return
			}
		}
		unauthorized.ServeHTTP(w, r)
	})
}
