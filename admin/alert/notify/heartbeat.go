package notify

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Source is what a heartbeat says of something that the site follows.
type Source struct {
	Name string `json:"name"` // NAMESPACE/NAME
	// State is one word, such as UpToDate or Failing.
	State string `json:"state"`
	// Revision is the name of the last good one, and ID its commit or digest. Both are empty until there is one.
	Revision string `json:"revision"`
	ID       string `json:"id"`
	// Next is the name of a revision that waits or is being applied.
	Next string `json:"next,omitempty"`
}

const (
	// maxQuery stays below the 4 KiB that the strictest web servers take as a request line.
	maxQuery = 3000
	// maxListed bounds the Sources and the problems in a body.
	maxListed = 100
)

func (h *Heartbeat) beat(ctx context.Context, secret Secret, m Message) *Failure {
	m.Sources, m.Problems = m.Sources[:min(len(m.Sources), maxListed)], m.Problems[:min(len(m.Problems), maxListed)]
	if h.Method == http.MethodPost {
		return h.post(ctx, secret, m, chatText(m.title()), ignoredPing)
	}
	return h.call(ctx, secret, request{method: http.MethodGet, query: m.query(), mayEcho: true, judge: ignoredPing})
}

// ignoredPing knows the two answers of Healthchecks' ping API that have the status 200, and count no ping.
func ignoredPing(resp *http.Response) *Failure {
	answer, _ := io.ReadAll(io.LimitReader(resp.Body, 32)) // without it, the status counts
	switch strings.TrimSpace(string(answer)) {
	case "OK (not found)":
		return &Failure{Text: "it knows no such check, so nobody hears of a dead site; check the url", Answered: true, Wait: time.Minute}
	case "OK (rate limited)":
		return &Failure{Text: "its rate limit is used up; choose a longer interval", Answered: true, Wait: time.Minute}
	}
	return nil
}

// query has as many Sources and problems as fit. The counts are always whole.
func (m Message) query() url.Values {
	query := url.Values{"site": {m.Site}, "critical": {strconv.Itoa(m.Critical)}, "warning": {strconv.Itoa(m.Warning)}}
	size := len(query.Encode())
	add := func(key, value string) {
		if size += len("&=") + len(key) + len(url.QueryEscape(value)); size <= maxQuery {
			query.Add(key, value)
		}
	}
	for _, s := range m.Sources {
		add("source", s.Name+","+s.State+","+Line(s.Revision, 100))
	}
	for _, p := range m.Problems {
		add("problem", p.ID)
	}
	return query
}
