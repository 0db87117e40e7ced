package apiserver

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/apiserver/authentication"
)

// SessionPath is where a user gets a token for a browser, by POST: first one for a link, with that the session's.
// GET says who asks ([SessionInfo]), and DELETE ends the session on all peers ([SessionEnded]).
const SessionPath = "/session"

// lasts is how long they are good for.
var lasts = map[string]time.Duration{authentication.Link: 10 * time.Minute, authentication.Session: 12 * time.Hour}

// SessionToken is the answer.
type SessionToken struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
	Warning string    `json:"warning,omitempty"` // for the person
}

// withSessions answers SessionPath to whoever is known, and SignInPath to anybody; no role is needed to be oneself.
func (s *Server) withSessions(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case SessionPath:
		case SignInPath, signInAnswerPath:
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
	latest, until := latest(u, r.TLS), time.Now().Add(lasts[use])
	if !latest.IsZero() && latest.Before(until) {
		until = latest
	}
	token, err := authentication.NewSessions(s.cfg.TokenKeys).Issue(u, use, until, latest)
	return SessionToken{Token: token, Expires: until}, err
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
