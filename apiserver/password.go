package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/internal/accounts"
)

const (
	// passwordPath is where a local user signs in, by POST.
	passwordPath = SessionPath + "/password"
	// markCookie has [accounts.Admission.Mark], for a year.
	markCookie, markSeconds = "__Host-rookery-browser", 365 * 24 * 3600
	// signInsAtOnce may wait for their passwords to be checked, and as many again of browsers with a mark. They take
	// no places of the API's.
	signInsAtOnce = 16
	// maxSignInBytes has room for two of the longest passwords.
	maxSignInBytes = 8 << 10
)

// Users are the local users.
func (s *Server) Users() *accounts.Users { return s.users }

func (s *Server) signInByPassword(w http.ResponseWriter, r *http.Request) (SessionToken, error) {
	var body struct {
		accounts.Attempt
		Remember bool `json:"remember"`
	}
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSignInBytes))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&body); err != nil {
		return SessionToken{}, apierrors.NewBadRequest(fmt.Sprintf(`send "name" and "password" as JSON: %v`, err))
	}
	body.From, body.Mark = addressOf(r), markOf(r)
	admitted, err := s.users.SignIn(r.Context(), body.Attempt)
	if err != nil {
		return SessionToken{}, err
	}
	lasts := sessionLasts
	if body.Remember {
		lasts = rememberedLasts
		setCookie(w, markCookie, admitted.Mark, markSeconds)
	}
	return s.beginSession(r, &user.DefaultInfo{Name: admitted.User}, admitted.Session, time.Now().Add(lasts))
}

func markOf(r *http.Request) string {
	if c, err := r.Cookie(markCookie); err == nil {
		return c.Value
	}
	return ""
}

// addressOf is the sender's; the zero address for one that has none, as in a reverse tunnel.
func addressOf(r *http.Request) netip.Addr {
	from, _ := netip.ParseAddrPort(r.RemoteAddr)
	return from.Addr().Unmap()
}
