package lifecycle

import (
	"testing"
	"time"
)

func TestACureForgetsTheFailedSyncsOfItsGroupOnly(t *testing.T) {
	m := Memories{}
	m.Failed(Action{Peer: "h3", Volumes: []string{"data", "log"}}, time.Minute)
	m.Failed(Action{Peer: "h3", Volumes: []string{"other"}}, time.Hour)
	m.Cured("data")
	for name, want := range map[string]time.Duration{"data": 0, "log": 0, "other": time.Hour} {
		if ack := m.Of(name).Acks["h3"]; ack.Failing != want || ack.Failed != want {
			t.Errorf("%s: %+v", name, ack)
		}
	}
}
