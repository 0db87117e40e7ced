package ingress

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

const (
	// maxMirrored is how much of a request's body is kept for a mirror. Of longer ones no copy is sent.
	maxMirrored = 1 << 20
	// mirrorTime is how long a mirror may take; nobody waits for it.
	mirrorTime = 10 * time.Second
)

// mirror gets copies of requests, and what it answers is of no interest.
type mirror struct {
	backend *backend
	percent int
}

// copy sends a copy as soon as the body of the request has been read, which it leaves to whom that is for.
func (m mirror) copy(h *handler, r *http.Request, x *exchange) {
	if rand.IntN(100) >= m.percent {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), mirrorTime)
	out := h.outbound(ctx, r, &exchange{route: x.route, backend: m.backend, client: x.client, port: x.port})
	out.Header.Del("Connection") // nobody would speak the other protocol
	out.Header.Del("Upgrade")
	out.Trailer = nil
	send := func(body []byte) {
		if out.Body, out.ContentLength, out.TransferEncoding = nil, int64(len(body)), nil; len(body) > 0 {
			out.Body = io.NopCloser(bytes.NewReader(body))
		}
		go func() {
			defer cancel()
			resp, err := h.to.RoundTrip(out)
			if err == nil {
				_, err = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
			if err != nil {
				h.cfg.Logger.Debug("a mirror did not answer", "service", m.backend.service, "err", err)
			}
		}()
	}
	if out.Body == nil {
		send(nil)
		return
	}
	r.Body = &kept{ReadCloser: r.Body, done: send, skip: cancel}
}

// kept is a body that is remembered while it is read.
type kept struct {
	io.ReadCloser
	have bytes.Buffer
	done func([]byte) // called at its end
	skip func()       // called if it has none, or is too long
	once sync.Once
}

func (k *kept) Read(b []byte) (int, error) {
	n, err := k.ReadCloser.Read(b)
	if k.have.Len()+n <= maxMirrored {
		k.have.Write(b[:n])
	} else {
		k.once.Do(k.skip)
	}
	if err == io.EOF {
		k.once.Do(func() { k.done(k.have.Bytes()) })
	}
	return n, err
}

func (k *kept) Close() error {
	k.once.Do(k.skip)
	return k.ReadCloser.Close()
}
