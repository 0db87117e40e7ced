package signin

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/oauth2"
)

// Who reads it is told what to do.
func TestProblems(t *testing.T) {
	expired := fmt.Errorf("get: %w", x509.CertificateInvalidError{Reason: x509.Expired})
	for _, tt := range []struct {
		err  error
		want string
	}{
		{errAway("https://id.example.com", errors.New("connection refused")), "from https://id.example.com: connection refused"},
		{errAway("https://id.example.com", expired), "check the peer's clock"},
		{errExchange("https://id.example.com", expired), "check the peer's clock"},
		{errExchange("", &oauth2.RetrieveError{Response: &http.Response{Status: "502 Bad Gateway"}, Body: []byte("<html>")}), "it answers 502 Bad Gateway"},
		{errExchange("", &oauth2.RetrieveError{ErrorCode: "invalid_client", ErrorDescription: "no such"}), "oidc-client-secret-file (invalid_client: no such)"},
		{errExchange("", &oauth2.RetrieveError{ErrorCode: "invalid_grant"}), "begin again"},
		{errExchange("", &oauth2.RetrieveError{ErrorCode: "invalid_scope"}), "refuses (invalid_scope)"},
		{errAnswer(Answer{Error: "temporarily_unavailable"}), "try again later"},
		{errAnswer(Answer{Error: "login_required", Description: "who?"}), "refuses (login_required: who?)"},
	} {
		if !strings.Contains(tt.err.Error(), tt.want) {
			t.Errorf("%q, want %q", tt.err, tt.want)
		}
	}
}
