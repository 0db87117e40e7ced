// Package peerhttp sends a request to a peer, from a command or from another peer, and turns the answer into a value or
// an error. How the peer is dialled and authenticated is up to the caller: see peer/remote.
package peerhttp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// maxRefusal bounds the text of an answer that is not 2xx, in bytes.
const maxRefusal = 64 << 10

// Client asks one peer. Make it with [At], [Named] or [Through]. It may be used concurrently.
type Client struct {
	base  string
	do    func(*http.Request) (*http.Response, error)
	limit int64
}

// At asks the peer at https://host:port. A request without an answer gives an [*Unanswered].
func At(base string, client *http.Client) Client {
	return Client{base: strings.TrimSuffix(base, "/"), do: func(req *http.Request) (*http.Response, error) {
		resp, err := client.Do(req)
		if failed, is := errors.AsType[*url.Error](err); is {
			err = &Unanswered{base, failed.Err}
		}
		return resp, err
	}}
}

// Named asks a peer by its name, with a function such as remote.Peers.Do.
func Named(peer string, do func(peer string, req *http.Request) (*http.Response, error)) Client {
	return Client{base: "https://" + peer, do: func(req *http.Request) (*http.Response, error) { return do(peer, req) }}
}

// Through asks a peer by its name, with a function such as remote.Peers.Endpoint.
func Through(peer string, endpoint func(context.Context, string) (*url.URL, http.RoundTripper, error)) Client {
	return Named(peer, func(peer string, req *http.Request) (*http.Response, error) {
		base, transport, err := endpoint(req.Context(), peer)
		if err != nil {
			return nil, err
		}
		if req.URL, err = url.Parse(strings.TrimSuffix(base.String(), "/") + req.URL.RequestURI()); err != nil {
			return nil, err
		}
		req.Host = base.Host
		return transport.RoundTrip(req)
	})
}

// Limit returns a client whose [Client.Call] fails on an answer of more than so many bytes.
func (c Client) Limit(bytes int64) Client {
	c.limit = bytes
	return c
}

// Open returns a 2xx answer, whose body the caller closes; any other is a [*Refusal]. The path begins with a slash, is
// escaped, and may have a query. The body is nil, an io.Reader, or a value to send as JSON.
func (c Client) Open(ctx context.Context, method, path string, body any) (*http.Response, error) {
	reader, raw := body.(io.Reader)
	if !raw && body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
		reader = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, reader)
	if err != nil {
		return nil, err
	}
	resp, err := c.do(req)
	if err != nil || resp.StatusCode/100 == 2 {
		return resp, err
	}
	return nil, c.refusal(resp)
}

// Upgrade returns the connection of a request that has switched to a protocol; any other answer is a [*Refusal]. ctx
// limits only the request. The caller closes the connection.
func (c Client) Upgrade(ctx context.Context, method, path, protocol string) (io.ReadWriteCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {protocol}}
	resp, err := c.do(req)
	if err != nil {
		return nil, err
	} else if conn, is := resp.Body.(io.ReadWriteCloser); is && resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil
	}
	return nil, c.refusal(resp)
}

// refusal reads an answer that is one, and closes it.
func (c Client) refusal(resp *http.Response) error {
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxRefusal))
	refusal := &Refusal{Code: resp.StatusCode, base: c.base, text: string(bytes.TrimSpace(text))}
	var told struct{ Error string }
	if json.Unmarshal(text, &told) == nil {
		refusal.Reason = told.Error
	}
	if err != nil {
		return fmt.Errorf("%w (%w)", refusal, err)
	}
	return refusal
}

// Call is [Client.Open], and reads the answer: as it is into a *[]byte, not at all into nil, and otherwise as JSON.
func (c Client) Call(ctx context.Context, method, path string, body, into any) error {
	resp, err := c.Open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer := resp.Body
	if c.limit > 0 {
		answer = http.MaxBytesReader(nil, answer, c.limit)
	}
	if raw, is := into.(*[]byte); is {
		*raw, err = io.ReadAll(answer)
	} else if into != nil {
		err = json.NewDecoder(answer).Decode(into)
	}
	if err != nil {
		return fmt.Errorf("read the answer of %s: %w", c.base, err)
	}
	return nil
}

// Refusal is an answer that is not 2xx.
type Refusal struct {
	Code int
	// Reason is the route's own message, from {"error": …}. It is empty if the peer's version lacks the route.
	Reason     string
	base, text string
}

func (r *Refusal) Error() string {
	return cmp.Or(r.Reason, fmt.Sprintf("%s answered %d %s: %.1000s", r.base, r.Code, http.StatusText(r.Code), r.text))
}

// Status is the code of the [*Refusal] in err; 0 if there is none.
func Status(err error) int {
	if refusal, is := errors.AsType[*Refusal](err); is {
		return refusal.Code
	}
	return 0
}

// Plain is for routes that refuse in plain text: it makes that the Reason of a [*Refusal]. It returns err.
func Plain(err error) error {
	if refusal, is := errors.AsType[*Refusal](err); is {
		refusal.Reason = cmp.Or(refusal.Reason, refusal.text)
	}
	return err
}

// Unanswered is a request that got no answer. It may have been carried out.
type Unanswered struct {
	base  string
	cause error
}

func (e *Unanswered) Error() string {
	return fmt.Sprintf("reach the peer at %s: %v; is rookery running there?", e.base, e.cause)
}

func (e *Unanswered) Unwrap() error { return e.cause }
