package apiserver_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestAWriteInFlightCompletesAtShutdown(t *testing.T) {
	t.Parallel()
	p := start(t, raftstore.NewMemory())
	watch, err := p.admin.CoreV1().Pods("").Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	body, send := io.Pipe()
	stopped := make(chan struct{})
	go func() {
		defer send.Close()
		_, _ = io.WriteString(send, `{"metadata":`) // returns when the handler reads
		go func() { p.stop(); close(stopped) }()
		for range watch.ResultChan() { // ends when the shutdown begins
		}
		time.Sleep(100 * time.Millisecond) // a slow client: all that ends with the watches has ended
		_, _ = io.WriteString(send, `{"name": "late"}}`)
	}()
	err = p.admin.CoreV1().RESTClient().Post().Namespace("default").Resource("serviceaccounts").
		SetHeader("Content-Type", "application/json").Body(body).Do(t.Context()).Error()
	if err != nil {
		t.Error(err)
	}
	<-stopped
}

// A client on the network may reach the next daemon. One in this process would only hold up its end.
func TestOnlyRemoteClientsRetryAtShutdown(t *testing.T) {
	t.Parallel()
	p := start(t, raftstore.NewMemory())
	p.stop()

	cfg := p.ClientConfig("controller", "system:masters")
	sent := &countingTransport{RoundTripper: cfg.Transport}
	cfg.Transport = sent
	if _, err := client(t, cfg).Discovery().ServerGroups(); !apierrors.IsServiceUnavailable(err) || sent.requests != 1 {
		t.Errorf("discovery in this process ends after %d requests with: %v", sent.requests, err)
	}

	remote := httptest.NewRecorder()
	p.Handler().ServeHTTP(remote, httptest.NewRequest(http.MethodGet, "/api", nil))
	if remote.Code != http.StatusServiceUnavailable || remote.Header().Get("Retry-After") == "" {
		t.Errorf("a remote client gets %d with %v", remote.Code, remote.Header())
	}
}

type countingTransport struct {
	http.RoundTripper
	requests int
}

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	c.requests++
	return c.RoundTripper.RoundTrip(r)
}
