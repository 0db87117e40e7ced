package notify

import (
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/alert/plan"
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
