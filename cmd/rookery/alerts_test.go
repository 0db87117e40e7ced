package main

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/alert"
)

func TestAlertsTestFailsUnlessEveryReceiverTookIt(t *testing.T) {
	good, bad := alert.Result{Name: "chat", Kind: "webhook", Via: "h2"}, alert.Result{Kind: "heartbeat", Error: "no\x1b[2J"}
	for _, c := range []struct {
		results []alert.Result
		want    string
		fails   bool
	}{
		{nil, "", true},
		{[]alert.Result{good}, "chat (webhook): sent from h2\n", false},
		{[]alert.Result{bad, good}, "heartbeat: FAILED: no\\x1b[2J\nchat (webhook): sent from h2\n", true},
	} {
		var out strings.Builder
		if err := printAlertResults(&out, c.results); (err != nil) != c.fails || out.String() != c.want {
			t.Errorf("%v: %q, %v", c.results, out.String(), err)
		}
	}
}
