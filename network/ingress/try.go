package ingress

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync"

	"github.com/rundigitalplatform/rookery/network/ingress/relay"
)

// try sends a request to one endpoint, where it is pending until the response's body is closed.
func (t *transport) try(req *http.Request, x *exchange, ep *endpoint) (*http.Response, error) {
	b := x.backend
	ep.pending.Add(1)
	a := &attempt{x, ep, req.Context()}
	if b.protocol == protocolHTTP && relay.Takes(req) {
		return t.plain.Do(ep.addr, req, a)
	}
	out := req.WithContext(httptrace.WithClientTrace(a.Context(), &httptrace.ClientTrace{Got1xxResponse: a.Interim}))
	out.URL = new(*req.URL)
	out.URL.Scheme, out.URL.Host = "http", ep.addr
	if b.protocol == protocolHTTPS {
		out.URL.Scheme = "https"
	}
	if req.Body != nil {
		out.Body = keepOpen{req.Body} // another endpoint may need it; who has made it closes it
	}
	if len(req.Trailer) > 0 && b.protocol != protocolH2C {
		out.ContentLength, out.TransferEncoding = -1, []string{"chunked"} // HTTP/1 has trailers only so
	}
	resp, err := t.of(b).RoundTrip(out)
	if err != nil || resp.StatusCode == http.StatusSwitchingProtocols {
		a.Done()
		return resp, err
	}
	resp.Body = &counted{ReadCloser: resp.Body, done: a.Done}
	return resp, nil
}

// attempt is an exchange at one endpoint. It implements [relay.Caller].
type attempt struct {
	x   *exchange
	ep  *endpoint
	ctx context.Context
}

func (a *attempt) Context() context.Context { return a.x.timeouts.start(a.ctx) }

func (a *attempt) Interim(code int, header textproto.MIMEHeader) error {
	return a.x.interim.Pass(code, header)
}

func (a *attempt) Done() { a.ep.pending.Add(-1) }

type keepOpen struct{ io.Reader }

func (keepOpen) Close() error { return nil }

type counted struct {
	io.ReadCloser
	done func()
	once sync.Once
}

func (c *counted) Close() error {
	c.once.Do(c.done)
	return c.ReadCloser.Close()
}
