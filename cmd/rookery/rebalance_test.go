package main

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/rebalance"
)

func TestRebalanceAfterInTheFile(t *testing.T) {
	const refused = -1
	for line, want := range map[string]time.Duration{
		"":                       5 * time.Minute,
		"rebalance-after: 90s":   90 * time.Second,
		"rebalance-after: off":   0,
		`rebalance-after: "off"`: 0,
		"rebalance-after: on":    refused,
		"rebalance-after: 0s":    refused,
		"rebalance-after: 5":     refused,
	} {
		var c config
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		c.flags(flags)
		err := loadFile(flags, "rookery.yaml", []byte(line), map[string]bool{"rebalance-after": true})
		if (err != nil) != (want == refused) || err == nil && c.Rebalance.after != want {
			t.Errorf("%q is %s, %v; want %s", line, c.Rebalance.after, err, want)
		}
	}
}

func TestRebalanceProgressIsToldOnceAndAsText(t *testing.T) {
	var out strings.Builder
	r := &rebalanceRequest{out: &out}
	state := rebalance.State{Request: &rebalance.Request{Results: []rebalance.Result{
		{Move: rebalance.Move{Namespace: "shop", Pod: "web", To: "h3"}, Outcome: rebalance.Failed, Why: "\x1b[2J"},
	}}}
	r.tell(state)
	r.tell(state)
	if want := "Pod shop/web could not move to h3: \\x1b[2J.\n"; out.String() != want || r.failed != 1 {
		t.Errorf("told %q with %d failures, want %q", out.String(), r.failed, want)
	}
}
