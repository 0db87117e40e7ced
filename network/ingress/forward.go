package ingress

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/network/ingress/relay"
)

// proxy has an endpoint of the exchange's backend answer a request, within the limits of its route.
func (h *handler) proxy(w http.ResponseWriter, r *http.Request, x *exchange) {
	o := &x.route.options
	if o.maxBody > 0 && r.ContentLength > o.maxBody {
		http.Error(w, fmt.Sprintf("a request to this host may have %d bytes at most", o.maxBody), http.StatusRequestEntityTooLarge)
		return
	}
	x.timeouts = timeouts{first: o.timeout, whole: o.whole, since: time.Now()}
	defer x.timeouts.stop()
	out := h.outbound(r.Context(), r, x)
	if out.Body != nil {
		defer out.Body.Close()
		if o.maxBody > 0 {
			out.Body = http.MaxBytesReader(w, out.Body, o.maxBody)
		}
	}
	if out.Body != nil && o.timeout > 0 {
		x.timeouts.start(out.Context())
		body := &pacedBody{
			ReadCloser: out.Body, within: o.timeout, timer: x.timeouts.firstTimer, control: http.NewResponseController(w), streams: r.ProtoMajor >= 2,
		}
		out.Body, x.answered, x.late = body, body.answer, body.late
		defer body.leave()
	}
	if err := h.forward(w, r, out, x); err != nil {
		h.fail(w, r, x, err)
	}
}

// forward sends out, and answers r with its response. With an error nothing has been answered.
func (h *handler) forward(w http.ResponseWriter, r, out *http.Request, x *exchange) error {
	x.interim.Begin(w, r)
	resp, err := h.to.RoundTrip(out)
	x.interim.End()
	if err != nil {
		return err
	}
	relay.TrimNames(resp.Header)
	if resp.StatusCode != http.StatusSwitchingProtocols {
		relay.DropHopByHop(resp.Header)
	}
	if err := x.begin(resp); err != nil {
		resp.Body.Close()
		return err
	}
	if x.upgraded {
		err := relay.Switch(w, resp)
		x.upgraded = err == nil
		return err
	}
	if err := h.responder.Respond(w, r, resp); err != nil {
		h.cfg.Logger.Debug("a response broke off", "ingress", x.route.ingress, "service", x.backend.service, "endpoint", x.endpoint, "err", err)
		panic(http.ErrAbortHandler) // the only way to tell the client
	}
	return nil
}

// outbound makes the request that an endpoint gets: the client's, but for what is said of the way it came, and what its route
// changes.
func (h *handler) outbound(ctx context.Context, r *http.Request, x *exchange) *http.Request {
	out := relay.Request(context.WithValue(ctx, exchangeKey{}, x), r, isForwarding)
	x.route.rewrite(out.URL)
	h.tellForwarding(out.Header, r, x)
	if x.route.options.guard.login != (login{}) && slices.Equal(out.Header["Authorization"], x.sent["Authorization"]) {
		delete(out.Header, "Authorization") // the client's password is the Ingress's, not the pod's
	}
	for _, f := range x.filters {
		f.request(out, x.route)
	}
	if len(out.Header["User-Agent"]) == 0 {
		out.Header["User-Agent"] = nil // not Go's own
	}
	relay.Spell(out.URL)
	return out
}

// begin notes that the response begins, and changes it as its route says. With an error it cannot be passed on.
func (x *exchange) begin(resp *http.Response) error {
	if resp.StatusCode < 100 || resp.StatusCode > 999 {
		return fmt.Errorf("%d is no status", resp.StatusCode)
	}
	if x.timeouts.answered(); x.answered != nil {
		x.answered(resp)
	}
	x.upgraded = resp.StatusCode == http.StatusSwitchingProtocols
	for _, f := range x.filters {
		f.response(resp)
	}
	if x.extras != nil {
		x.addCookies(resp.Header)
	}
	return nil
}

// fail answers a request that no endpoint has answered.
func (h *handler) fail(w http.ResponseWriter, r *http.Request, x *exchange, err error) {
	status, text := http.StatusBadGateway, "the service cannot be reached"
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		status, text = http.StatusRequestEntityTooLarge, fmt.Sprintf("a request to this host may have %d bytes at most", large.Limit)
	case x.late != nil && x.late(): // for the server, the client has gone
		status, text = http.StatusRequestTimeout, "the request did not come in time"
	case x.timeouts.expired():
		status, text = http.StatusGatewayTimeout, errTimeout.Error()
	case errors.Is(err, errNoEndpoints):
		status, text = http.StatusServiceUnavailable, "the service has no endpoint that is ready"
	case r.Context().Err() != nil:
		status = statusClientGone
	}
	if status != statusClientGone {
		h.cfg.Logger.Debug("request failed", "ingress", x.route.ingress, "service", x.backend.service, "endpoint", x.endpoint, "tries", x.tries, "err", err)
	}
	http.Error(w, text, status)
}

// statusClientGone is what the log says of clients that left before they were answered, as others do.
const statusClientGone = 499
