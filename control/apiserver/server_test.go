package apiserver

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// A pod's certificate has no name by which the API could know it.
func TestPodTransportTakesAnyCertificate(t *testing.T) {
	pod := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	defer pod.Close()
	answer, err := (&http.Client{Transport: podTransport()}).Get(pod.URL)
	if err != nil {
		t.Fatal(err)
	}
	if answer.Body.Close(); answer.StatusCode != http.StatusTeapot {
		t.Errorf("answered %s", answer.Status)
	}
}
