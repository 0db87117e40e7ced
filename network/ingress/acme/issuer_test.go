package acme

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPrivateIssuerIsExplained(t *testing.T) {
	issuer := httptest.NewUnstartedServer(http.NotFoundHandler())
	issuer.Config.ErrorLog = log.New(io.Discard, "", 0)
	issuer.StartTLS()
	defer issuer.Close()
	client, _ := newClient(Config{Directory: issuer.URL})
	_, err := client.GetDirectory(t.Context())
	if err == nil || !strings.Contains(explain(err), "ingress-acme-ca-file") {
		t.Errorf("the setting is not named: %v", err)
	}
}
