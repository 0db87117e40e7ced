package apiserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/audit"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/apiserver/links"
)

// SessionPath is where a user gets a token for a browser, by POST: first one for a link, with that the session's.
// GET says who asks ([SessionInfo]), and DELETE ends the session on all peers ([SessionEnded]).
const SessionPath = "/session"

// How long they are good for.
const (
	linkLasts       = 10 * time.Minute
	sessionLasts    = 12 * time.Hour
	rememberedLasts = 30 * 24 * time.Hour // only after a password: nothing else can be taken back here
)

// SessionToken is the answer.
type SessionToken struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
	Warning string    `json:"warning,omitempty"` // for the person
}

// withSessions answers SessionPath to whoever is known, and SignInPath to anybody; no role is needed to be oneself.
func (s *Server) withSessions(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch at := r.URL.Path; {
		case at == SessionPath, at == adminwire.DevicesPath, path.Dir(at) == adminwire.DevicesPath:
		case at == passkeysPath, path.Dir(at) == passkeysPath:
		case at == SignInPath, at == signInAnswerPath, at == passwordPath:
			s.signIn(w, r)
			return
		default:
			h.ServeHTTP(w, r)
			return
		}
		answer, err := s.answerSession(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		s.answerOnce(w, answer)
	})
}

func (s *Server) answerSession(r *http.Request) (any, error) {
	u, _ := request.UserFrom(r.Context())
	switch {
	case u == nil || u.GetName() == user.Anonymous:
		return nil, noSession(errors.New("sign in first"))
	case strings.HasPrefix(r.URL.Path, passkeysPath):
		return s.answerPasskeys(r, u)
	case r.URL.Path != SessionPath:
		return s.answerDevices(r, u)
	case r.Method == http.MethodGet:
		return s.describeSession(r, u)
	case r.Method == http.MethodPost:
		return s.issueSession(r, u)
	case r.Method == http.MethodDelete:
		return s.endSession(r.Context(), u)
	}
	return nil, noSession(errors.New("ask for a session with POST, read it with GET, or end it with DELETE"))
}

func noSession(why error) error {
	return apierrors.NewForbidden(schema.GroupResource{Resource: "sessions"}, "", why)
}

func (s *Server) issueSession(r *http.Request, u user.Info) (SessionToken, error) {
	use, err := session(u)
	if err != nil {
		return SessionToken{}, noSession(err)
	}
	latest := latest(u, r.TLS)
	if use == authentication.Link {
		return s.issueLink(r.Context(), u, latest)
	}
	link, _ := authentication.SessionOf(u)
	switch err := s.links.Use(r.Context(), link.ID); {
	case errors.Is(err, links.ErrUsed):
		return SessionToken{}, apierrors.NewUnauthorized(err.Error())
	case err != nil:
		return SessionToken{}, apierrors.NewServiceUnavailable(fmt.Sprintf("This link cannot be marked as used (%v). "+
			"Sign in with a password, or run `rookery console` on this peer for a link that needs no quorum.", err))
	}
	return s.beginSession(r, u, cmp.Or(link.ID, rand.Text()), expiry(sessionLasts, latest))
}

// expiry is the end of what lasts so long from now, but not beyond latest, unless that is zero.
func expiry(lasts time.Duration, latest time.Time) time.Time {
	if until := time.Now().Add(lasts); latest.IsZero() || until.Before(latest) {
		return until
	}
	return latest
}

func (s *Server) issueLink(ctx context.Context, u user.Info, latest time.Time) (link SessionToken, err error) {
	link.Expires = expiry(linkLasts, latest)
	sign := func(id string) (string, error) {
		what := authentication.Shown{Use: authentication.Link, ID: id, Expires: link.Expires}
		return authentication.NewSessions(s.cfg.TokenKeys).Sign(u, what, latest)
	}
	if link.Token, err = s.links.Make(ctx, sign); err != nil {
		link.Warning = fmt.Sprintf("This link works only on the peer that has made it (%v).", err)
		link.Token, err = s.links.MakeHere(u.GetName(), sign)
	}
	return link, err
}

// withLinkCodes puts a link's token in the place of its code. It does so only at [SessionPath], so that a code opens
// nothing without being used up.
func (s *Server) withLinkCodes(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == SessionPath {
			if token, ok := s.links.Token(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")); ok {
				r.Header.Set("Authorization", "Bearer "+token)
			}
		}
		h.ServeHTTP(w, r)
	})
}

// beginSession signs a browser in, and lists it among the devices. If that fails, as it does without quorum, nobody
// could revoke the session by the list, so it is not remembered.
func (s *Server) beginSession(r *http.Request, u user.Info, id string, until time.Time) (begun SessionToken, err error) {
	audit.AddAuditAnnotation(r.Context(), signedInAnnotation, u.GetName())
	begun.Expires = until
	if err := s.addDevice(r, u.GetName(), id, until); err != nil {
		s.cfg.Logger.Warn("a session is not listed among the devices", "user", u.GetName(), "err", err)
		begun.Expires = expiry(sessionLasts, until)
		begun.Warning = fmt.Sprintf("It is not listed among your devices, and is signed out within twelve hours (%v).", err)
	}
	what := authentication.Shown{Use: authentication.Session, ID: id, Expires: begun.Expires}
	begun.Token, err = authentication.NewSessions(s.cfg.TokenKeys).Sign(u, what, time.Time{})
	return begun, err
}

// answerOnce sends what nobody may keep on the way.
func (s *Server) answerOnce(w http.ResponseWriter, answer any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if ended, ok := answer.(SessionEnded); ok && ended.Pending {
		w.WriteHeader(http.StatusAccepted)
	}
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		s.cfg.Logger.Debug("answer with a session", "err", err)
	}
}

// session decides what a user gets. Programs get nothing: their tokens end with their pods.
func session(u user.Info) (use string, _ error) {
	if strings.HasPrefix(u.GetName(), "system:serviceaccount:") || strings.HasPrefix(u.GetName(), "system:node:") {
		return "", errors.New("sessions are for people; a program uses its own token or certificate")
	}
	switch shown := u.GetExtra()[authentication.SessionExtra]; {
	case len(shown) == 0:
		return authentication.Link, nil
	case shown[0] == authentication.Link:
		return authentication.Session, nil
	}
	return "", errors.New("this is a session already; for another one use `rookery console`")
}

// latest is when that ends which the user has shown at first; zero: not known.
func latest(u user.Info, cs *tls.ConnectionState) time.Time {
	if said := u.GetExtra()[authentication.LatestExtra]; len(said) == 1 {
		if t, err := time.Parse(time.RFC3339, said[0]); err == nil {
			return t
		}
	}
	if cs != nil && len(cs.PeerCertificates) > 0 {
		return cs.PeerCertificates[0].NotAfter
	}
	return time.Time{}
}

// User tells who has sent a request, by a certificate or a token. An error says why nobody is known to have.
func (s *Server) User(r *http.Request) (user.Info, error) {
	answer, ok, err := s.authn.AuthenticateRequest(r)
	switch {
	case err != nil:
		return nil, err
	case !ok || answer.User.GetName() == user.Anonymous:
		return nil, errors.New("none was shown")
	}
	return answer.User, nil
}
