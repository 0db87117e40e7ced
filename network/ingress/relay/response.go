package relay

import (
	"io"
	"maps"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"sync"
)

// Responder passes responses on to the clients of a server. The zero value is ready, and safe for concurrent use.
type Responder struct{ buffers sync.Pool }

// buffer is what a body is copied with. Each response that is under way has one, also a stream that is silent.
type buffer [32 << 10]byte

// Respond writes resp, from which [DropHopByHop] has been taken, as the answer to r, and closes its body. What has come is sent at
// once. After an error the caller must abort the answer, so that the client does not take a part for the whole.
func (p *Responder) Respond(w http.ResponseWriter, r *http.Request, resp *http.Response) error {
	defer resp.Body.Close()
	h := w.Header()
	addHeaders(h, resp.Header)
	var announced []string
	if len(resp.Trailer) > 0 {
		announced = slices.Sorted(maps.Keys(resp.Trailer))
		h["Trailer"] = []string{strings.Join(announced, ", ")}
		if r.ProtoMajor < 2 {
			delete(h, "Content-Length") // only chunks have trailers
		}
	}
	for _, name := range [...]string{"Content-Type", "Content-Length"} {
		if _, has := h[name]; !has {
			h[name] = nil // else the server makes one up
		}
	}
	if kind := h["Content-Type"]; kind != nil && resp.StatusCode == http.StatusNotModified {
		delete(h, "Content-Type")
		h["content-type"] = kind // under the usual name, the server drops it from a 304
	}
	w.WriteHeader(resp.StatusCode)
	if err := p.copy(w, resp); err != nil {
		return err
	}
	TrimNames(resp.Trailer)
	for _, name := range announced {
		h[name] = resp.Trailer[name]
	}
	for name, values := range resp.Trailer {
		if !slices.Contains(announced, name) {
			h[http.TrailerPrefix+name] = values
		}
	}
	return nil
}

// TrimNames removes the spaces between a response's header names and their colons, as a proxy must (RFC 9112,
// section 5.1). net/http keeps them when it reads, and drops the header when it writes.
func TrimNames(h http.Header) {
	for name, values := range h {
		if !strings.HasSuffix(name, " ") {
			continue
		}
		delete(h, name)
		// The body is not read by a length that is written so, and may have another.
		if name = http.CanonicalHeaderKey(strings.TrimRight(name, " ")); name != "Content-Length" {
			h[name] = append(h[name], values...)
		}
	}
}

func addHeaders(to, from http.Header) {
	for name, values := range from {
		if have := to[name]; len(have) > 0 {
			values = slices.Concat(have, values)
		}
		to[name] = values
	}
}

// copy flushes whenever more may be long in coming. So a small response that came in one piece leaves in one.
func (p *Responder) copy(w http.ResponseWriter, resp *http.Response) error {
	if resp.Body == http.NoBody {
		return nil
	}
	control := http.NewResponseController(w)
	if bodyIsLate(resp) {
		if err := control.Flush(); err != nil {
			return err
		}
	}
	buf, ok := p.buffers.Get().(*buffer)
	if !ok {
		buf = new(buffer)
	}
	defer p.buffers.Put(buf)
	for left := resp.ContentLength; ; {
		n, readErr := resp.Body.Read(buf[:])
		if n > 0 {
			if _, err := w.Write(buf[:n]); err != nil {
				return err
			}
		}
		if readErr == io.EOF {
			return nil
		}
		if left -= int64(n); left != 0 {
			if err := control.Flush(); err != nil {
				return err
			}
		}
		if readErr != nil {
			return readErr
		}
	}
}

// bodyIsLate tells whether the headers should not wait for the body. Only of a [Pool]'s response that is known.
func bodyIsLate(resp *http.Response) bool {
	if b, ok := resp.Body.(*pooledBody); ok {
		return b.conn.in.Buffered() == 0
	}
	return resp.ContentLength < 0
}

// Interim passes on the informational responses (1xx) that come before the final one. The zero value drops them.
type Interim struct {
	mu sync.Mutex
	to http.ResponseWriter
}

// Begin has them go to the client of r, unless that speaks HTTP/1.0, which has none.
func (i *Interim) Begin(w http.ResponseWriter, r *http.Request) {
	if r.ProtoAtLeast(1, 1) {
		i.to = w
	}
}

// End comes before anything else is done with the ResponseWriter: a transport that has failed may still call Pass.
func (i *Interim) End() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.to = nil
}

// Pass is for [net/http/httptrace.ClientTrace.Got1xxResponse]. Headers that were set for the final response stay for that.
func (i *Interim) Pass(code int, header textproto.MIMEHeader) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.to == nil {
		return nil
	}
	h := i.to.Header()
	final := maps.Clone(h)
	clear(h)
	maps.Copy(h, header)
	TrimNames(h)
	DropHopByHop(h)
	i.to.WriteHeader(code)
	clear(h)
	maps.Copy(h, final)
	return nil
}
