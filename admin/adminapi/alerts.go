package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert"
	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/alert/plan"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// maxAlertBody is more than the ledger of a site with ten thousand problems.
const maxAlertBody = 32 << 20

func (s *Server) handleAlerts(mux *http.ServeMux) {
	mux.HandleFunc("GET "+adminwire.Prefix+"alerts", func(w http.ResponseWriter, r *http.Request) { s.reply(w, s.senderStatus(r.Context()), nil) })
	mux.HandleFunc("GET "+adminwire.Prefix+"alerts/self", func(w http.ResponseWriter, _ *http.Request) { s.reply(w, s.Alerts.Status(), nil) })
	mux.HandleFunc("POST "+adminwire.Prefix+"alerts/test", s.testAlerts)
	mux.HandleFunc("POST "+adminwire.Prefix+"alerts/test/self", func(w http.ResponseWriter, r *http.Request) { s.reply(w, s.Alerts.Test(r.Context()), nil) })
	mux.HandleFunc("POST "+adminwire.Prefix+"alerts/exchange", func(w http.ResponseWriter, r *http.Request) {
		if note := (plan.Note{}); s.readAlertBody(w, r, &note) {
			s.reply(w, s.Alerts.Exchange(note), nil)
		}
	})
	mux.HandleFunc("POST "+adminwire.Prefix+"alerts/relay", func(w http.ResponseWriter, r *http.Request) {
		if relay := (alert.Relay{}); s.readAlertBody(w, r, &relay) {
			s.reply(w, s.Alerts.Relay(r.Context(), relay), nil)
		}
	})
}

func (s *Server) readAlertBody(w http.ResponseWriter, r *http.Request, into any) bool {
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAlertBody)).Decode(into)
	if err != nil {
		s.reply(w, nil, requestError("read the request: "+err.Error()))
	}
	return err == nil
}

// senderStatus is the status of the sender, or this peer's if that does not answer. Its field Peer says which.
func (s *Server) senderStatus(ctx context.Context) alert.Status {
	own := s.Alerts.Status()
	if own.Sender == "" || own.Sender == s.Self {
		return own
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var theirs alert.Status
	if sender, err := s.peer(own.Sender); err != nil || sender.call(ctx, http.MethodGet, "alerts/self", &theirs) != nil {
		return own
	}
	return theirs
}

// testAlerts has the sender do it, whose settings and ways are those of a real alert.
func (s *Server) testAlerts(w http.ResponseWriter, r *http.Request) {
	name := s.senderStatus(r.Context()).Peer
	if name == s.Self {
		s.reply(w, s.Alerts.Test(r.Context()), nil)
		return
	}
	var results []alert.Result
	sender, err := s.peer(name)
	if err == nil {
		err = sender.call(r.Context(), http.MethodPost, "alerts/test/self", &results)
	}
	s.reply(w, results, err)
}

// Alerts asks for the receivers of alerts, and how deliveries go.
func (c *Client) Alerts(ctx context.Context) (s alert.Status, err error) {
	err = c.call(ctx, http.MethodGet, "alerts", &s)
	return s, err
}

// TestAlerts has a message sent to every receiver, and waits for the results.
func (c *Client) TestAlerts(ctx context.Context) (results []alert.Result, err error) {
	err = c.call(ctx, http.MethodPost, "alerts/test", &results)
	return results, err
}

// ExchangeAlerts implements [alert.Remote].
func (c *Client) ExchangeAlerts(ctx context.Context, note plan.Note) (answer plan.Note, err error) {
	err = c.post(ctx, "alerts/exchange", note, &answer)
	return answer, err
}

// RelayAlert implements [alert.Remote].
func (c *Client) RelayAlert(ctx context.Context, r alert.Relay) (failure *notify.Failure, err error) {
	err = c.post(ctx, "alerts/relay", r, &failure)
	return failure, err
}
