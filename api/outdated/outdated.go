// Package outdated marks the answers of a peer without a quorum, and detects the mark in clients. The mark is a Warning
// header, on the Kubernetes API and on /rookery/v1 alike.
package outdated

import (
	"net/http"
	"strconv"
	"sync/atomic"

	utilnet "k8s.io/apimachinery/pkg/util/net"
)

// Agent is the agent of that warning, and of no other.
const Agent = "rookery"

// Text is the warning's text, given the reason why the peer could not catch up with the cluster.
func Text(reason error) string {
	return "answered from this peer's last known state: " + reason.Error()
}

// Mark adds the warning to a response.
func Mark(header http.Header, reason error) {
	header.Add("Warning", "299 "+Agent+" "+strconv.Quote(Text(reason)))
}

// Detector remembers whether a client has received a marked response. The zero value is ready for concurrent use.
type Detector struct{ text atomic.Pointer[string] }

// Wrap returns a transport whose responses d inspects.
func (d *Detector) Wrap(next http.RoundTripper) http.RoundTripper { return transport{next, d} }

// Err returns an [Error] if a response was marked, and otherwise nil.
func (d *Detector) Err() error {
	if text := d.text.Load(); text != nil {
		return Error(*text)
	}
	return nil
}

// Error ends a command that has printed outdated state.
type Error string

func (e Error) Error() string {
	return "this may be outdated, because it was " + string(e) + ". Ask a peer that has a quorum, or see `rookery status`"
}

// ExitCode distinguishes outdated output from none.
func (Error) ExitCode() int { return 3 }

type transport struct {
	next     http.RoundTripper
	detector *Detector
}

// RoundTrip implements [http.RoundTripper].
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	warnings, _ := utilnet.ParseWarningHeaders(answer.Header["Warning"]) // a malformed one is not ours
	for _, w := range warnings {
		if w.Agent == Agent {
			t.detector.text.Store(&w.Text)
		}
	}
	return answer, nil
}

// WrappedRoundTripper lets client-go find the TLS configuration below.
func (t transport) WrappedRoundTripper() http.RoundTripper { return t.next }
