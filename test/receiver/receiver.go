// Package receiver has real receivers of alerts for tests: a recorder of HTTP requests, which serves as a webhook, as
// ntfy and as the address of a heartbeat, and a mail server. A lab test opens their listeners with Lab.ListenOn.
package receiver

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"
)

// Request is one that was answered with 200.
type Request struct {
	Method string
	URL    *url.URL
	Header http.Header
	Body   string
	Alert  Alert // zero unless Body is a webhook's JSON
}

// Alert is the body of a webhook's request, as docs/guides/alerts.md describes it.
type Alert struct {
	ID, Kind, Site, Sender, Text string
	Critical, Warning            int
	Events                       []Event
}

// Event is the beginning or the end of a problem.
type Event struct {
	ID, Incident, Peer string
	State              string // began, worsened, ended or passed
	Ended              time.Time
	Ending             string
	Flapping           bool
	Problem            struct {
		ID, Severity, What, Do, Story string
		Since                         time.Time
	}
}

// HTTP records requests. Its methods may be called concurrently.
type HTTP struct {
	mu       sync.Mutex
	requests []Request
	refusal  int
}

// ServeHTTP records the requests on a listener until the test ends.
func ServeHTTP(t testing.TB, l net.Listener) *HTTP {
	h := &HTTP{}
	server := &http.Server{Handler: http.HandlerFunc(h.record), ReadHeaderTimeout: time.Minute}
	serve(t, server, l, http.ErrServerClosed)
	return h
}

type server interface {
	Serve(net.Listener) error
	Close() error
}

func serve(t testing.TB, s server, l net.Listener, closed error) {
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l) }()
	t.Cleanup(func() {
		// The listener is closed too, because a server that has not begun to serve does not know it yet.
		for _, err := range []error{s.Close(), l.Close(), <-ended} {
			if err != nil && !errors.Is(err, closed) && !errors.Is(err, net.ErrClosed) {
				t.Errorf("receiver at %s: %v", l.Addr(), err)
			}
		}
	})
}

func (h *HTTP) record(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	got := Request{Method: r.Method, URL: r.URL, Header: r.Header, Body: string(body)}
	if err == nil && r.Header.Get("Content-Type") == "application/json" {
		err = json.Unmarshal(body, &got.Alert)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	case h.refusal != 0:
		w.WriteHeader(h.refusal)
	default:
		h.requests = append(h.requests, got)
	}
}

// Refuse has all requests answered with a status code, and not recorded; 0 ends that.
func (h *HTTP) Refuse(code int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refusal = code
}

// Requests are all so far, in order.
func (h *HTTP) Requests() []Request {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.requests)
}

// Events are those of all requests so far, in order, with any duplicates.
func (h *HTTP) Events() (all []Event) {
	for _, r := range h.Requests() {
		all = append(all, r.Alert.Events...)
	}
	return all
}

// States are those of the events of one problem: [began ended] if it was told as it should.
func (h *HTTP) States(problemID string) (states []string) {
	for _, e := range h.Events() {
		if e.Problem.ID == problemID {
			states = append(states, e.State)
		}
	}
	return states
}
