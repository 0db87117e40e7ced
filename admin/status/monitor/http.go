package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

const (
	prefix = adminwire.Prefix + "problems/"
	// maxBody is room for some thousand problems.
	maxBody = 16 << 20
)

// question asks a peer for its report.
type question struct {
	Thorough bool     `json:"thorough,omitempty"`
	Verdict  *verdict `json:"verdict,omitempty"` // the last one, if it is the judge who asks
	Settled  verdict  `json:"settled"`           // the stamp of the asker's last verdict with a quorum
	// Copies are by primary. Every peer keeps them, because the judge may be what fails.
	Copies map[string]status.CopyTimes `json:"copies,omitempty"`
	// Running is how long the asker has run. Nobody asks the judge, so only this shows that it is back after a farewell.
	Running time.Duration `json:"running,omitempty"`
}

type answer struct {
	Report
	Settled *verdict         `json:"settled,omitempty"` // if it is later than the asker's
	Copies  status.CopyTimes `json:"copies,omitempty"`
}

// stamp is what orders verdicts.
func (v verdict) stamp() verdict { return verdict{Term: v.Term, Serial: v.Serial} }

// Handler answers /rookery/v1/problems/. The caller has made sure that who asks is an administrator or a peer.
func (m *Monitor) Handler() http.Handler {
	mux := http.NewServeMux()
	handle(m, mux, "POST report", m.report)
	handle(m, mux, "POST look", func(ctx context.Context, _ struct{}) any { return m.lookNow(ctx) })
	handle(m, mux, "PUT verdict", func(_ context.Context, v verdict) any { m.hear(v); return nil })
	handle(m, mux, "POST farewell", func(_ context.Context, peer string) any {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.announced[peer] = time.Now()
		return nil
	})
	handle(m, mux, "GET history", func(ctx context.Context, _ struct{}) any { return m.History(ctx) })
	handle(m, mux, "GET history/own", func(context.Context, struct{}) any { return m.history.list() })
	return mux
}

// handle answers a request, "METHOD path", whose body, if it has one, and whose answer are JSON.
func handle[In any](m *Monitor, mux *http.ServeMux, request string, f func(context.Context, In) any) {
	mux.HandleFunc(strings.Replace(request, " ", " "+prefix, 1), func(w http.ResponseWriter, r *http.Request) {
		var in In
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&in); err != nil && !errors.Is(err, io.EOF) {
			http.Error(w, "read the request: "+err.Error(), http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(f(r.Context(), in)); err != nil {
			m.cfg.Log.Debug("answer was not read", "err", err)
		}
	})
}

func (m *Monitor) report(ctx context.Context, q question) any {
	m.noteCopies(m.cfg.Site(), q.Copies)
	if q.Verdict != nil {
		m.noteRunning(q.Verdict.Judge, q.Running)
	}
	a := answer{Copies: m.ownCopies()}
	if _, settled := m.verdicts(); settled.after(q.Settled) {
		a.Settled = &settled
	} else if q.Verdict != nil {
		m.hear(*q.Verdict)
	}
	a.Report = m.cfg.Own(ctx, q.Thorough)
	return a
}

// hear takes the verdict of a peer that is before this one in line.
func (m *Monitor) hear(v verdict) {
	names := line(m.cfg.Site())
	if i := slices.Index(names, v.Judge); i < 0 || i >= slices.Index(names, m.cfg.Self) {
		return
	}
	m.mu.Lock()
	m.told = time.Now()
	m.mu.Unlock()
	m.take(v)
}

// call sends a request, "METHOD path", to a peer. in and out may be nil.
func (m *Monitor) call(ctx context.Context, limit time.Duration, peer, request string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	return peerhttp.Through(peer, m.cfg.Remote).Limit(maxBody).Call(ctx, method, prefix+path, &in, out) // nil goes as null
}
