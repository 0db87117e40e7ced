// Package relay passes HTTP messages between a client and a server, and changes nothing in them but what belongs to one
// connection (RFC 9110, section 7.6). Package net/http parses and writes every message. Package ingress decides where a request
// goes and what is to be changed.
//
// It stands in for [net/http/httputil.ReverseProxy], which loses a request's trailers, guesses a missing Content-Type, holds back
// the beginning of a response of known length, and copies every header twice.
package relay

import (
	"context"
	"io"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/net/http/httpguts"
)

// room is for the headers that a proxy adds.
const room = 6

// Request makes the request that passes a server's request on. The caller may change its URL and set, add and delete its
// headers, and then calls [Spell]. Trailers with a name for which reserved is true are dropped.
//
// Its Body is nil if there is none. Else the caller closes it before the handler returns; that leaves in.Body open.
func Request(ctx context.Context, in *http.Request, reserved func(name string) bool) *http.Request {
	out := in.WithContext(ctx)
	out.URL, out.Close, out.Header = new(*in.URL), false, make(http.Header, len(in.Header)+room)
	for name, values := range in.Header {
		out.Header[name] = slices.Clip(values)
	}
	DropHopByHop(out.Header)
	if httpguts.HeaderValuesContainsToken(in.Header["Te"], "trailers") {
		out.Header["Te"] = []string{"trailers"}
	}
	// After a switch to h2c the client could ask for any path, and no rule would see it.
	if to := upgrade(in.Header); to != "" && in.ProtoAtLeast(1, 1) && !httpguts.HeaderValuesContainsToken([]string{to}, "h2c") {
		out.Header["Connection"], out.Header["Upgrade"] = []string{"Upgrade"}, []string{to}
	}
	out.Body, out.Trailer = nil, nil
	if in.Body != nil && (in.ContentLength != 0 || len(in.Trailer) > 0) {
		body := &requestBody{in: in, body: in.Body, reserved: reserved}
		if in.ContentLength < 0 || len(in.Trailer) > 0 {
			body.trailer = http.Header{}
			body.copyTrailer() // the names that are announced
		}
		out.Body, out.Trailer = body, body.trailer
	}
	return out
}

// DropHopByHop deletes the headers that are meant for one connection only.
func DropHopByHop(h http.Header) {
	for _, list := range h["Connection"] {
		for name := range strings.SplitSeq(list, ",") {
			if name = textproto.TrimString(name); !strings.EqualFold(name, "keep-alive") { // which follows anyway
				h.Del(name)
			}
		}
	}
	for _, name := range [...]string{
		"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
	} {
		delete(h, name)
	}
}

// upgrade is the protocol that a message asks for or switches to; "": none.
func upgrade(h http.Header) string {
	if !httpguts.HeaderValuesContainsToken(h["Connection"], "Upgrade") {
		return ""
	}
	return strings.Join(h["Upgrade"], ", ")
}

// requestBody hands the trailers over at its end. A transport may go on reading when the handler has returned, so Close
// cuts it off.
type requestBody struct {
	in       *http.Request
	body     io.Reader
	trailer  http.Header // nil: there can be none
	reserved func(name string) bool
	closed   atomic.Bool
}

func (b *requestBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.body.Read(p)
	if err == io.EOF && b.trailer != nil {
		b.copyTrailer()
	}
	return n, err
}

// copyTrailer leaves out what must not be a trailer: some servers merge trailers into the headers.
func (b *requestBody) copyTrailer() {
	for name, values := range b.in.Trailer {
		if httpguts.ValidHeaderFieldName(name) && httpguts.ValidTrailerHeader(name) && !b.reserved(name) {
			b.trailer[name] = values
		}
	}
}

func (b *requestBody) Close() error {
	b.closed.Store(true)
	return nil
}
