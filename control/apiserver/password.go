package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
)

const (
	// passwordPath is where a local user signs in, by POST. GET has a challenge, for a passkey in the password's place.
	passwordPath = SessionPath + "/password"
	// passkeysPath has the passkeys of the local user who asks.
	passkeysPath = SessionPath + "/passkeys"
	// markCookie has [accounts.Admission.Mark], for a year.
	markCookie, markSeconds = "__Host-rookery-browser", 365 * 24 * 3600
	// signInsAtOnce may wait for their passwords to be checked, and as many again of browsers with a mark. They take
	// no places of the API's.
	signInsAtOnce = 16
	// maxSignInBytes has room for two of the longest passwords, or a passkey.
	maxSignInBytes = 16 << 10
)

// Users are the local users.
func (s *Server) Users() *accounts.Users { return s.users }

func (s *Server) signInByPassword(w http.ResponseWriter, r *http.Request) (SessionToken, error) {
	var body struct {
		accounts.Attempt
		Remember bool `json:"remember"`
	}
	if err := readSignIn(r, &body); err != nil {
		return SessionToken{}, err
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

func (s *Server) answerPasskeys(r *http.Request, u user.Info) (any, error) {
	name, local := strings.CutPrefix(u.GetName(), accounts.Prefix)
	switch id, one := strings.CutPrefix(r.URL.Path, passkeysPath+"/"); {
	case !local:
		return nil, apierrors.NewBadRequest("only local users have passkeys: sign in with a password first")
	case r.Method == http.MethodGet && !one:
		return s.users.Passkeys(name)
	case r.Method == http.MethodDelete && one:
		return struct{}{}, s.users.RemovePasskey(r.Context(), name, id)
	case r.Method != http.MethodPost || one:
		return nil, apierrors.NewBadRequest("list passkeys with GET, add one with POST, or remove one with DELETE and its ID")
	}
	var body struct {
		Password string         `json:"password"`
		Passkey  accounts.Proof `json:"passkey"`
	}
	if err := readSignIn(r, &body); err != nil {
		return nil, err
	}
	attempt := accounts.Attempt{Name: name, Password: body.Password, From: addressOf(r), Mark: markOf(r)}
	made := accounts.Passkey{Host: r.Host, Browser: browserOf(r.UserAgent())}
	return struct{}{}, s.users.AddPasskey(r.Context(), attempt, made, body.Passkey)
}

func readSignIn(r *http.Request, body any) error {
	decoder := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxSignInBytes))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(body); err != nil {
		return apierrors.NewBadRequest(fmt.Sprintf("the request's body is not the JSON that this route takes: %v", err))
	}
	return nil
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
