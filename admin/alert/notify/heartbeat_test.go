package notify

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
	"github.com/rundigitalplatform/rookery/test/receiver"
)

func TestHeartbeatHasRevisionsAndProblems(t *testing.T) {
	l := listen(t)
	got := receiver.ServeHTTP(t, l)
	m := Message{
		Kind: KindHeartbeat, Site: "bakery", Warning: 1, Problems: []plan.Problem{{ID: "peer/h2/away"}},
		Sources: []Source{{Name: "kube-system/site", State: "UpToDate", Revision: "a&b@1a2b3c4", ID: "1a2b3c4d"}},
	}
	for _, method := range []string{"GET", "POST"} {
		if f := parse(t, `heartbeat: {url: "http://%s/", method: %s}`, l.Addr(), method).Send(t.Context(), "", nil, m); f != nil {
			t.Fatal(f)
		}
	}
	query, body := got.Requests()[0].URL.Query(), got.Requests()[1].Body
	if query.Get("source") != "kube-system/site,UpToDate,a&b@1a2b3c4" || query.Get("problem") != "peer/h2/away" {
		t.Errorf("the query is %v", query)
	}
	if !strings.Contains(body, `"id":"1a2b3c4d"`) || !strings.Contains(body, `"problems":[{"id":"peer/h2/away"`) {
		t.Errorf("the body is %s", body)
	}
	m.Problems = slices.Repeat(m.Problems, 1000)
	if size := len(m.query().Encode()); size > maxQuery {
		t.Errorf("in a storm the query has %d bytes", size)
	}
}

func TestAPingOfADeletedCheckIsNotSent(t *testing.T) {
	for answer, sent := range map[string]bool{"OK": true, `{"ok":true}`: true, "OK (not found)": false, "OK (rate limited)": false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer) }))
		defer server.Close()
		for _, method := range []string{"GET", "POST"} {
			s := parse(t, `heartbeat: {url: %q, method: %s}`, server.URL, method)
			if f := s.Send(t.Context(), "", nil, Message{Kind: KindHeartbeat}); (f == nil) != sent {
				t.Errorf("%s with %q: %v", method, answer, f)
			}
		}
	}
}
