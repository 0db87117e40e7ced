package copies

import (
	"errors"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestAWriterComesBeforeTheBaseOfAnAbsentCopy(t *testing.T) {
	t.Parallel()
	s := newSite(t, "a", "b")
	s.begin("a", "b", strings.Repeat("x", worthFreeing))
	s.copied("b")
	base := s.inventory("b").Data["data"].Head.Snapshot
	stays := func(when string, room int64) {
		t.Helper()
		s.with(func() { s.room = room })
		if is, err := s.peer("a").inTheWay(t.Context(), "data", base); is || err != nil {
			t.Fatalf("%s the base is given up: %v", when, err)
		}
		s.with(func() { s.room = 1 << 40 })
	}
	stays("while the files share it,", scarce-1)
	s.change(func() { s.cut["b"] = true })
	s.write("a", "file", "new")
	s.end()
	stays("with room,", scarce)
	s.eventually("the base is deleted", func() bool {
		s.change(func() { s.room = scarce - 1 })
		_, err := s.peer("a").shelf.engine("data").Finder.Find("data", base)
		return errors.Is(err, volume.ErrNoSnapshot)
	})
	s.change(func() { s.cut["b"] = false })
	s.copied("b")
	if has := s.inventory("b").Data; len(has) != 1 || has["data"].Head.Snapshot == base {
		t.Errorf("the copy has %+v", has)
	}
}

// The files still share most of the base, and the copy has room for them only once.
func TestAWriterComesBeforeABaseThatIsMostlyShared(t *testing.T) {
	t.Parallel()
	s := newSite(t, "a", "b")
	s.begin("a", "b", strings.Repeat("x", worthFreeing+1<<20))
	s.write("a", "stays", strings.Repeat("y", 2*worthFreeing))
	s.end()
	s.eventually("the copy has both files", func() bool { return s.peer("b").receiver.used("data") > 3*worthFreeing })
	s.copied("b")
	base := s.inventory("b").Data["data"].Head.Snapshot
	s.change(func() { s.cut["b"] = true })
	s.write("a", "file", "new")
	s.end()
	s.eventually("the base is deleted", func() bool {
		s.change(func() { s.room = worthFreeing })
		_, err := s.peer("a").shelf.engine("data").Finder.Find("data", base)
		return errors.Is(err, volume.ErrNoSnapshot)
	})
	s.tell(func(pv *v1.PersistentVolume) {
		r := volume.RecordOf(pv, nil)
		r.InSync = nil
		s.must(volume.WriteRecord(pv, r))
	})
	s.change(func() { s.cut["b"], s.room = false, lifecycle.Headroom(nil, "b")+worthFreeing })
	s.eventually("the copy has made room for itself", func() bool {
		b := s.peer("b")
		b.receiver.remember(func(m lifecycle.Memories) {
			if m.Of("data").NoRoom != 0 { // it has been so for a while
				m.Blocked("data", false, 0)
				m.Blocked("data", true, -time.Minute)
			}
		})
		b.Changed()
		return b.Head("data") != base
	})
	s.change(func() { s.room += 3 * worthFreeing }) // what the copy took
	s.copied("b")
}
