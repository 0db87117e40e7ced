package acme

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"hash/fnv"
	"net/http"
	"strconv"
	"strings"
	"time"

	rfc8555 "github.com/mholt/acmez/v3/acme"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// requestTimeout is for one request to the issuer, maxAnswer bounds its answer.
	requestTimeout, maxAnswer = 30 * time.Second, 1 << 20
	// maxRetryAfter is the longest that a rate limit of Let's Encrypt lasts.
	maxRetryAfter = 7 * 24 * time.Hour
	// adviceEvery is how often the issuer is asked when to renew, unless it names a time from adviceMin to adviceMax
	// (RFC 9773 4.3).
	adviceEvery, adviceMin, adviceMax = 6 * time.Hour, time.Minute, 24 * time.Hour
	// maxMessage bounds what an issuer's answer adds to an Event.
	maxMessage = 700
)

// newClient returns a client for one job, and what it will hear of Retry-After.
func newClient(cfg Config) (*rfc8555.Client, *pace) {
	client := *cmp.Or(cfg.HTTP, http.DefaultClient)
	p := &pace{next: client.Transport}
	if p.next == nil {
		p.next = http.DefaultTransport
	}
	client.Transport, client.Timeout = p, requestTimeout
	return &rfc8555.Client{Directory: cfg.Directory, HTTPClient: &client, UserAgent: "rookery"}, p
}

// pace keeps to the Retry-After of a refusal, which the library neither reports nor waits for.
type pace struct {
	next  http.RoundTripper
	until time.Time // zero: the issuer has not asked to wait
}

var errBusy = errors.New("the issuer is busy")

func (p *pace) RoundTrip(req *http.Request) (*http.Response, error) {
	if time.Now().Before(p.until) {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, errBusy
	}
	resp, err := p.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	p.until = time.Time{}
	if d := retryAfter(resp.Header, time.Now()); d > 0 && resp.StatusCode >= http.StatusBadRequest {
		p.until = time.Now().Add(d)
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
	return resp, nil
}

// retryAfter is how long an answer asks to wait; not positive if it does not. A date is measured by the server's clock.
func retryAfter(h http.Header, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(h.Get("Retry-After"), 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	at, err := http.ParseTime(h.Get("Retry-After"))
	if err != nil {
		return 0
	}
	if theirs, err := http.ParseTime(h.Get("Date")); err == nil {
		now = theirs
	}
	return min(at.Sub(now), maxRetryAfter)
}

// rejected tells a refusal by the issuer, which counts against its limits, from trouble on the way there.
func rejected(err error) bool {
	var p rfc8555.Problem
	return errors.As(err, &p) && p.Status < http.StatusInternalServerError || errors.Is(err, errNotStored)
}

// explain makes one short line of an error, which may quote an issuer's answer.
func explain(err error) string {
	line := printable.Short(strings.Join(strings.Fields(err.Error()), " "), maxMessage)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		line += "; if the issuer has a private CA, name its certificate in ingress-acme-ca-file on every peer"
	}
	return line
}

// advise asks the issuer when to renew. Without an answer the last one stands, or the certificate's own dates.
func (m *Manager) advise(ctx context.Context, secret types.NamespacedName, have stored) func(memory) memory {
	client, _ := newClient(m.cfg)
	info, err := client.GetRenewalInfo(ctx, have.leaf)
	got := advice{secret: have.id(), again: time.Now().Add(adviceEvery)}
	switch {
	case err == nil:
		got.renew = within(info.SuggestedWindow.Start, info.SuggestedWindow.End, have.leaf.Signature)
		if info.RetryAfter != nil {
			got.again = time.Now().Add(min(max(time.Until(*info.RetryAfter), adviceMin), adviceMax))
		}
	case !errors.Is(err, rfc8555.ErrUnsupported) && ctx.Err() == nil:
		m.cfg.Logger.Info("the issuer does not say when to renew", "secret", secret.String(), "err", explain(err))
	}
	return func(mem memory) memory {
		if err != nil && mem.advice.secret == got.secret {
			got.renew = mem.advice.renew
		}
		mem.advice = got
		return mem
	}
}

// within picks a time in a window: another one for each certificate, and the same on every leader.
func within(start, end time.Time, seed []byte) time.Time {
	h := fnv.New64a()
	h.Write(seed)
	return start.Add(time.Duration(h.Sum64() % uint64(max(end.Sub(start), 1))))
}
