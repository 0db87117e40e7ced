package copies

import (
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestInventoryCountsWhatIsBeingSent(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "", "one")
	s.end()
	s.eventually("there is a snapshot of it", func() (final bool) {
		a := s.peer("a")
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.state.memory.Of("data").Final
	})
	line := &wire{breaks: 1 << 30}
	s.change(func() { s.wire = line })
	func() {
		line.mu.Lock() // holds the first bytes of the snapshot up
		defer line.mu.Unlock()
		s.place("b")
		s.eventually("the primary counts them", func() bool {
			all := s.inventory("a").Sending["data"]
			return len(all) == 1 && all[0].Peer == "b" && all[0].Bytes > 0 && all[0].Whole
		})
	}()
	s.copied("b")
	s.eventually("nothing is being sent", func() bool { return len(s.inventory("a").Sending) == 0 })
}

func TestLineageReachesTheCopy(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", "one")
	s.copied("b")
	s.eventually("the copy has the primary's lineage", func() bool { // a snapshot may come between the two reads
		report, err := s.peer("b").reportOf(t.Context(), lifecycle.Action{Kind: lifecycle.Ask, Compare: true, Peer: "a"})
		s.must(err)
		asked, committed := report.Entries["data"].Lineage, s.inventory("b").Data["data"].Lineage
		return asked != nil && committed != nil && slices.Equal(asked.Heads, committed.Heads)
	})
}

func TestAVolumeIsWithdrawnWhileItIsSent(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "", noise(library))
	s.eventually("there is a snapshot of it", func() (final bool) {
		s.peer("a").inspect(func(v *lifecycle.View) { final = v.Memory.Of("data").Final })
		return final
	})
	line := s.peer("a").sender.line
	line.mu.Lock()
	line.limit = 1 << 20
	line.mu.Unlock()
	s.place("b")
	s.eventually("it is being sent", func() bool { return len(s.inventory("a").Sending) > 0 })
	files := s.peer("a").shelf.engine("data").Withdrawer
	s.must(s.peer("a").Withdraw(t.Context(), "data", func() error { return files.Withdraw("data") }))
	s.must(files.Isolate("data"))
}
