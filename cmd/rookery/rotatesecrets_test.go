package main

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestARotationWarnsWhenOneMachineAloneHasTheKey(t *testing.T) {
	peers := make([]adminapi.PeerInfo, 3)
	peers[0].Name, peers[0].State = "h1", adminapi.Alive
	peers[1].Name = "h2"
	peers[2].Name, peers[2].State = "h3", adminapi.Alive
	for _, witness := range []bool{false, true} {
		peers[2].Witness = witness
		got := withoutKey(peers)
		if !strings.Contains(got, "back: h2\n") || strings.Contains(got, "ONLY h1") != witness {
			t.Errorf("with a witness %t: %q", witness, got)
		}
	}
	if got := withoutKey(peers[:1]); got != "" {
		t.Errorf("one machine: %q", got)
	}
}
