package main

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/peer/recovery"
)

func TestRecoveryOfTwoPromisesNoFailover(t *testing.T) {
	var out strings.Builder
	describeRecovery(recovery.Plan{Name: "h2", Voters: []string{"h1"}, Others: []string{"h1"}}, &out)
	if text := out.String(); !strings.Contains(text, "waits for `rookery volumes promote") {
		t.Error(text)
	}
}
