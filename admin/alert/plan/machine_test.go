package plan

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// play does what a script says. A duration lets that time pass; S is the peer that was the sender at the beginning.
func (s *site) play(script string) {
	sender := s.sender()
	for step := range strings.SplitSeq(script, ", ") {
		verb, what, _ := strings.Cut(strings.ReplaceAll(step, "S", sender), " ")
		switch verb {
		case Warning, Critical, "remark":
			s.world.problems[what] = verb
		case "mend":
			delete(s.world.problems, what)
		case "kill":
			s.kill(what)
		case "start":
			s.start(what)
		case "cut": // from the peers
			s.world.side[what] = 1
		case "unplug": // from the receivers too
			s.world.side[what] = -1
		case "heal":
			s.world.side[what] = 0
		case "down", "up":
			s.down[what] = verb == "down"
		case "add":
			name, least, _ := strings.Cut(what, " ")
			s.rules.Receivers = append(s.rules.Receivers, Receiver{Name: name, Least: least})
		default:
			d, err := time.ParseDuration(verb)
			if err != nil {
				s.t.Fatal(err)
			}
			s.run(d)
		}
	}
}

func (s *site) heard(receiver string) string {
	var lines []string
	for _, e := range s.told {
		if e.receiver == receiver {
			lines = append(lines, e.State+" "+e.Problem.ID)
		}
	}
	return strings.Join(lines, ", ")
}

func TestWhatIsTold(t *testing.T) {
	const (
		once   = "began x, ended x"
		quorum = "began cluster/quorum, ended cluster/quorum"
		flap   = "warning x, 40s, mend x, 40s, "
	)
	for name, c := range map[string]struct{ script, a, b string }{
		"a problem":                {script: "warning x, 1m, mend x", a: once},
		"a remark":                 {script: "remark x, 1m, mend x"},
		"one that becomes remark":  {script: "warning x, 1m, remark x", a: once},
		"severity rises and falls": {script: "warning x, 1m, critical x, 1m, warning x, 1m, critical x", a: "began x, worsened x"},
		"a least severity": {script: "add b critical, warning x, warning y, 1m, critical x, 1m, mend y, 1m, mend x",
			a: "began x, began y, worsened x, ended y, ended x", b: once},
		"a new receiver learns what lasts": {script: "down a, warning x, warning y, 1m, mend y, 1m, add b", b: "began x"},
		"the sender dies":                  {script: "warning x, 1m, kill S, 1m, mend x, 1m, start S", a: once},
		"the sender restarts":              {script: "warning x, 1m, kill S, start S, 1m, mend x", a: once},
		"the sender dies with a queue":     {script: "down a, warning x, 1m, kill S, up a", a: "began x"},
		"the whole site restarts": {script: "warning x, 1m, down a, warning y, 1m, kill h1, kill h2, kill h3, mend x, up a, 1m, start h1, start h2, start h3",
			a: "began x, began y, ended x"},
		"a peer returns with an old ledger": {script: "warning x, 1m, kill h3, mend x, 1m, start h3, 1m, kill S", a: once},
		"the uplink is down": {script: "warning w, 1m, down a, warning x, 1m, mend x, 1m, warning y, 1m, mend w, 1h, up a",
			a: "began w, passed x, began y, ended w"},
		"one receiver is down":        {script: "add b, down a, warning x, 1m, mend x", b: once},
		"a receiver's own problem":    {script: "add b, warning alerts/receiver/a, 1m, mend alerts/receiver/a", b: "began alerts/receiver/a, ended alerts/receiver/a"},
		"the quorum is lost":          {script: "warning x, 1m, kill h1, kill h2, 5m, start h1", a: "began x, " + quorum},
		"an island boots":             {script: "kill h1, kill h2, 1m, kill h3, start h3, 1m, start h2", a: quorum},
		"no quorum and no uplink":     {script: "down a, kill h1, kill h2, 5m, start h1, 1m, up a", a: "passed cluster/quorum"},
		"cut off, with a way out":     {script: "warning x, 1m, cut S, 5m, heal S", a: "began x, " + quorum},
		"cut off, without a way out":  {script: "warning x, 1m, unplug S, 1m, mend x, 5m, heal S", a: once},
		"cut off with a queue":        {script: "down a, warning x, 1m, unplug S, up a, 5m, heal S", a: "began x"},
		"a leader that does not work": {script: "critical cluster/quorum, 2m, mend cluster/quorum", a: quorum},
		"a refused message":           {script: "warning bad, 5m, warning x, 20s, mend x", a: once},
		"refused with another event":  {script: "warning bad, warning x, 2m, mend x", a: once},
		"a rate limit":                {script: "down quota, warning x, 1m, up quota, 10m"},
		"flapping":                    {script: strings.Repeat(flap, 9) + "5m", a: strings.Repeat(once+", ", 3) + once},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(3) {
				s := newSite(t, seed, 3)
				s.play(c.script + ", 3m")
				if a, b := s.heard("a"), s.heard("b"); a != c.a || b != c.b {
					t.Fatalf("seed %d:\na heard %q\n   want %q\nb heard %q\n   want %q", seed, a, c.a, b, c.b)
				}
			}
		})
	}
}

func TestAStormIsGrouped(t *testing.T) {
	s := newSite(t, 1, 3)
	began := s.now + s.peer(s.sender()).lag
	for i := range 100 {
		s.play("warning p" + strconv.Itoa(i) + ", 3s")
	}
	s.run(2 * time.Minute)
	if first := s.told[0].at - began; first > 5*time.Second || len(s.told) != 100 || s.messages > 12 {
		t.Errorf("%d events in %d messages, the first after %s", len(s.told), s.messages, first)
	}
}

func TestTheQueueIsBounded(t *testing.T) {
	s := newSite(t, 1, 1)
	s.down["a"] = true
	for i := range maxEnded + 20 {
		s.world.problems[fmt.Sprint("p", i)] = Warning
	}
	s.run(15 * time.Second)
	clear(s.world.problems)
	s.play("15s, up a, 5m")
	if len(s.told) != maxEnded+1 || strings.Count(s.heard("a"), droppedID) != 1 {
		t.Errorf("%d events, of which %d say that some are missing", len(s.told), strings.Count(s.heard("a"), droppedID))
	}
}

func TestHeartbeatIsOnceAndNeedsAQuorum(t *testing.T) {
	s := newSite(t, 1, 3)
	s.rules.Heartbeat = 5 * time.Minute
	if s.run(22 * time.Minute); s.beats != 5 {
		t.Errorf("%d heartbeats in 22 minutes", s.beats)
	}
	if s.play("kill h1, kill h2, 20m"); s.beats != 5 {
		t.Errorf("%d heartbeats without a quorum", s.beats-5)
	}
	if s.play("start h1, 1m"); s.beats != 6 {
		t.Errorf("%d heartbeats when the quorum is back", s.beats-5)
	}
}

func TestAFailingReceiverIsAProblemAfterAMinute(t *testing.T) {
	s := newSite(t, 1, 3)
	for _, c := range []struct {
		script  string
		waiting int
		problem bool
	}{
		{"down a, warning x, 40s", 1, false},
		{"1m", 1, true},
		{"warning alerts/receiver/a, 20s, kill S, 30s", 1, true}, // the next sender goes on with it
		{"up a, 1m", 0, false},
		{"warning bad, 20s, warning y, 1m", 1, true},
	} {
		s.play(c.script)
		p := s.peer(s.sender())
		if got := p.machine.Progress(p.clock.Add(s.now), "a", ReceiverPrefix+"a"); got.Waiting != c.waiting || got.Problem != c.problem {
			t.Errorf("after %s: %+v", c.script, got)
		}
	}
}

// Gossip says that the sender lives, but it answers no exchange.
func TestASenderOutOfReachIsReplaced(t *testing.T) {
	m, now := New("h2", "h2", "1", Ledger{}), time.Unix(0, 0)
	v := View{Known: true, Leader: true, Peers: []string{"h1"}, Rules: Rules{Receivers: []Receiver{{Name: "a"}}}}
	answer := &Note{Peer: "h1", Standing: Standing{Able: true, Quorum: true, Sending: true}}
	for i := range 120 {
		if i == 60 {
			answer, v.Problems = nil, []Problem{{ID: "x", Severity: Warning}}
		}
		v.Now = now.Add(time.Duration(i) * time.Second)
		a := m.Step(v)
		if len(a.Exchange) > 0 {
			m.Exchanged(v.Now, "h1", answer)
		}
		if len(a.Deliver) > 0 {
			return
		}
	}
	t.Error("nothing was sent")
}

func TestARefusedEventIsGivenUpAfterADay(t *testing.T) {
	var r refusals
	for i, hours := range []int64{0, 23, 24} {
		if expired := r.add(time.Unix(hours*3600, 0), []Event{{ID: "x"}}, answer{}); (len(expired) > 0) != (i == 2) {
			t.Errorf("after %d hours: %v", hours, expired)
		}
	}
}
