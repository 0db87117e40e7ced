package copies

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// failOver gives the volume to a copy, as a leader of an earlier version does.
func (s *site) failOver(to string) {
	s.t.Helper()
	head := s.inventory(to).Data["data"].Head
	s.tell(func(pv *v1.PersistentVolume) { volume.Move(pv, to, head.Snapshot, false) })
}

func (s *site) place(copies string) {
	s.tell(func(pv *v1.PersistentVolume) { pv.Annotations[volume.CopiesAnnotation] = copies })
}

// TestLife walks a volume from machine to machine: as planned, and without its home, which comes back.
func TestLife(t *testing.T) {
	s := newSite(t, "a", "b", "c")
	s.begin("a", "b", "one")
	s.copied("b")
	if room, err := s.peer("c").Room(t.Context(), "a"); err != nil || room < 1<<20 {
		t.Errorf("a has room for %d bytes, %v", room, err)
	}

	// A pod that starts elsewhere has to wait for the one that has the volume; then nothing is lost.
	s.write("a", "file", "two")
	ctx, cancel := context.WithTimeout(t.Context(), 900*time.Millisecond)
	_, err := s.peer("b").Open(ctx, s.volume())
	cancel()
	if err == nil || !strings.Contains(err.Error(), "pod db-0 uses it") {
		t.Errorf("two pods on two machines: %v", err)
	}
	s.finds("b", "data", "two")
	if r := s.record(); r.Primary() != "b" || !slices.Equal(r.Copies, []string{"a"}) {
		t.Errorf("after a move it is %+v", r)
	}
	s.eventually("a has no files", func() bool { return !s.inventory("a").Data["data"].Files })

	// b is cut off, with changes that nobody has. The volume goes on at a, and moves once more before b is back.
	s.write("b", "file", "three")
	s.end()
	s.copied("a")
	s.change(func() { s.cut["b"] = true })
	s.write("b", "file", "lost")
	s.peer("b").stop()
	s.failOver("a")
	s.finds("a", "data", "three")
	s.write("a", "file", "four")
	s.finds("c", "data", "four")

	// What it alone has is kept, and never taken for the volume again.
	s.change(func() { s.cut["b"] = false })
	s.start("b")
	name, kept := s.keptOn("b", lifecycle.Diverged)
	s.told("b", "ChangesKept")
	if kept.About.Claim != "shop/data" {
		t.Errorf("it is kept as %+v", kept)
	}
	s.finds("b", "data", "four")
	dir, err := s.peer("b").KeptFiles(t.Context(), name)
	s.must(err)
	if text, err := os.ReadFile(filepath.Join(dir.Path, "file")); string(text) != "lost" || dir.Intact() != nil {
		t.Errorf("its file has %q: %v, %v", text, err, dir.Intact())
	}
	s.must(dir.Close())
	if _, err := s.peer("b").KeptFiles(t.Context(), "data"); err == nil {
		t.Error("a volume is read as kept data")
	}

	// Somebody wants it elsewhere: it moves when its pod has ended.
	s.tell(func(pv *v1.PersistentVolume) { pv.Annotations[volume.TargetAnnotation] = "a" })
	s.write("b", "file", "five")
	s.end()
	s.eventually("it is on a", func() bool { return s.record().Primary() == "a" && s.record().Target == "" })
	s.finds("a", "data", "five")

	// It goes back to what was kept, and what it had is kept in turn.
	s.end()
	s.tell(func(pv *v1.PersistentVolume) {
		pv.Annotations[volume.RestoreAnnotation] = volume.RestoreWord(lifecycle.Source{Peer: "b", Name: name, Snapshot: kept.Head.Snapshot})
	})
	s.finds("b", "data", "lost")
	s.keptOn("a", lifecycle.Replaced)
	s.must(s.peer("a").Discard(t.Context(), "b", kept.Kept.ID))
	if _, there := s.inventory("b").Data[name]; there || dir.Intact() == nil {
		t.Error("what was discarded is there")
	}
	s.finds("b", "data", "lost")
}

// Its home dies, and its next pod does not start where the leader has given the volume to: that peer has only the copy.
func TestCopyThatNoPodHasUsed(t *testing.T) {
	s := newSite(t, "a", "b", "c")
	s.begin("a", "b", "one")
	s.copied("b")
	s.peer("a").stop()
	s.failOver("b")
	s.place("c")
	s.copied("c")
	if read, done, err := s.peer("b").Now(t.Context(), "data"); err != nil {
		t.Errorf("it cannot be read: %v", err)
	} else if text, err := os.ReadFile(filepath.Join(read, "file")); err != nil || string(text) != "one" || done() != nil {
		t.Errorf("there is %q, %v", text, err)
	}
	s.finds("c", "data", "one")
}

// What a reader leaves behind when the daemon ends is gone after the next start.
func TestReadingThatWasCutOff(t *testing.T) {
	s := newSite(t, "a")
	s.begin("a", "", "one")
	read, _, err := s.peer("a").Now(t.Context(), "data")
	s.must(err)
	s.peer("a").stop()
	s.start("a")
	s.finds("a", "data", "one")
	if _, err := os.Stat(read); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s is there: %v", read, err)
	}
}

// A peer that is stopped leaves a copy in sync only if that has all.
func TestStop(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", "one")
	s.copied("b")
	s.write("a", "file", "two")
	a := s.peer("a")
	a.SetStopping(true)
	if waiting, unsafe := a.Flush(t.Context()); !slices.Equal(waiting, []string{"shop/data"}) || unsafe != nil || len(s.record().InSync) > 0 {
		t.Errorf("under a pod: %v wait, %v are unsafe, in sync %v", waiting, unsafe, s.record().InSync)
	}
	s.end()
	if waiting, unsafe := a.Flush(t.Context()); waiting != nil || unsafe != nil || len(s.record().InSync) != 1 {
		t.Errorf("after it: %v wait, %v are unsafe, in sync %v", waiting, unsafe, s.record().InSync)
	}
	a.stop()
	s.failOver("b")
	s.finds("b", "data", "two")
}

// A deleted volume is kept, can be one again, and makes room when the disk gets full.
func TestDeleted(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", "one")
	s.copied("b")
	remove := func() {
		s.tell(func(pv *v1.PersistentVolume) { pv.DeletionTimestamp = new(metav1.Now()) })
		s.eventually("the volume is gone", func() bool {
			all, err := s.client.CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
			return err == nil && len(all.Items) == 0
		})
		s.keptOn("b", lifecycle.Deleted)
	}
	remove()
	_, kept := s.keptOn("a", lifecycle.Deleted)
	if kept.Kept.Life != lifecycle.KeepDeleted {
		t.Errorf("it is kept for %s", kept.Kept.Life)
	}
	s.create("data", map[string]string{volume.HomeAnnotation: "a", volume.MadeAnnotation: "true", volume.CopiesAnnotation: "b"})
	s.finds("b", "data", "one")
	s.end()
	s.copied("a")
	if err := s.peer("a").Discard(t.Context(), "a", kept.Kept.ID); err != nil || s.inventory("a").Data["data"].Kept != nil {
		t.Errorf("it counts as kept still: %v", err)
	}
	s.finds("a", "data", "one")
	s.end()
	remove()
	s.change(func() { s.room = 1 << 20 })
	for _, name := range []string{"a", "b"} {
		s.told(name, "KeptDataDeleted")
		if left := s.inventory(name).Data; len(left) > 0 {
			t.Errorf("%s has %v", name, left)
		}
	}
}

// What a version without a ledger has left opens whole: files, a copy, and what was put aside.
func TestDataOfAnEarlierVersion(t *testing.T) {
	s := newSite(t, "a", "b")
	s.peer("a").stop()
	s.peer("b").stop()
	a, err := s.openStore("a")
	s.must(err)
	b, err := s.openStore("b")
	s.must(err)
	s.must(a.Create(t.Context(), "data", 20<<20))
	path, err := a.Path("data")
	s.must(err)
	var ids []string
	for _, text := range []string{"aside", "copied"} {
		s.must(os.WriteFile(filepath.Join(path, "file"), []byte(text), 0o600))
		taken, err := a.Snapshot(t.Context(), "data")
		s.must(err)
		var stream bytes.Buffer
		s.must(a.Send(t.Context(), "data", taken.ID, "", &stream))
		_, err = b.Receive(t.Context(), "data", &stream)
		s.must(err)
		ids = append(ids, taken.ID)
	}
	aside, err := json.Marshal([]map[string]any{{"Volume": "data", "Snapshot": ids[0], "At": time.Now(), "Bytes": 100}})
	s.must(errors.Join(err, os.WriteFile(filepath.Join(s.dirs["b"], "aside.json"), aside, 0o600), a.Close(), b.Close()))
	s.must(os.WriteFile(filepath.Join(path, "file"), []byte("newest"), 0o600))
	s.create("data", map[string]string{volume.HomeAnnotation: "a", volume.CopiesAnnotation: "b", volume.MadeAnnotation: "true"})

	s.start("b")
	name, kept := s.keptOn("b", lifecycle.Diverged)
	if head := s.inventory("b").Data["data"].Head; head.Snapshot != ids[1] || kept.Kept.Life >= 0 {
		t.Errorf("b has the head %v, and keeps %+v", head, kept.Kept)
	}
	s.start("a")
	s.finds("a", "data", "newest")
	s.finds("b", "data", "newest")
	s.create("rescued", map[string]string{volume.HomeAnnotation: "b", volume.SourceAnnotation: name + "/" + ids[0]})
	s.finds("b", "rescued", "aside")
}

func TestRestAfter(t *testing.T) {
	for _, tt := range []struct {
		why              string
		took, last, want time.Duration
	}{
		{"quick ones", 10 * time.Millisecond, 20 * time.Millisecond, 200 * time.Millisecond},
		{"a large database that changes everywhere", 2 * time.Second, 3 * time.Second, 40 * time.Second},
		{"the disk was busy once", 14 * time.Second, 20 * time.Millisecond, 400 * time.Millisecond},
		{"the first one, of what was just written", 14 * time.Second, 0, 0},
	} {
		if got := restAfter(tt.took, tt.last); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.why, got, tt.want)
		}
	}
}

// A large copy that is cut off goes on there, also after restarts, while the volume changes.
func TestCutOffCopyGoesOn(t *testing.T) {
	s := newSite(t, "a", "b")
	large := make([]byte, 12<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	s.begin("a", "", "one")
	s.write("a", "large", string(large))
	s.end()
	s.eventually("there is a snapshot of it", func() (final bool) {
		a := s.peer("a")
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.state.memory.Of("data").Final
	})
	s.change(func() { s.wire = &wire{breaks: 10 << 20} })
	s.place("b")
	s.eventually("the primary says why", func() bool { return strings.Contains(s.inventory("a").Health["data"].Copies["b"], "the line is down") })
	if head := s.inventory("b").Data["data"].Head; head.Snapshot != "" {
		t.Errorf("a part counts as a copy: %v", head)
	}
	s.write("a", "file", "changed meanwhile")
	s.peer("a").stop()
	line := &wire{breaks: 1 << 30}
	s.change(func() { s.wire = line })
	s.start("a")
	s.finds("b", "data", "changed meanwhile")
	line.mu.Lock()
	defer line.mu.Unlock()
	if line.sent > 4<<20 {
		t.Errorf("%d bytes were sent for the last 2 MB", line.sent)
	}
}

// A transfer whose sender has gone without a word ends when that asks what there is.
func TestTransferThatHangs(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "", "one")
	s.peer("a").stop()
	store, err := s.openStore("a")
	s.must(err)
	first, err := store.Snapshot(t.Context(), "data")
	s.must(err)
	var all bytes.Buffer
	s.must(errors.Join(store.Send(t.Context(), "data", first.ID, "", &all), store.Close()))
	body, w := io.Pipe()
	defer w.Close()
	ended := make(chan error, 1)
	go func() {
		resp, err := http.Post(s.peer("b").web.URL+Prefix+"data/snapshots", "", body)
		if err == nil {
			err = resp.Body.Close()
		}
		ended <- err
	}()
	_, err = w.Write(all.Bytes()[:all.Len()-1])
	s.must(err)
	s.eventually("b receives", func() bool { // else it would be the later one
		b := s.peer("b")
		return b.receiver.receiving("data")
	})
	s.start("a")
	s.place("b")
	s.copied("b")
	<-ended
}

// A copy that was lost with its peer's disk is made again, though the volume has not changed; and so are the files.
func TestLostDisk(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", "one")
	for _, name := range []string{"b", "a"} {
		s.copied("b")
		s.peer(name).stop()
		store, err := s.openStore(name)
		s.must(err)
		s.must(errors.Join(store.Remove(t.Context(), "data"), store.Close()))
		s.start(name)
	}
	s.finds("a", "data", "one")
	s.told("a", "MovedFromCopy")
	if a, b := s.inventory("a").Lost, s.inventory("b").Lost; !slices.Equal(a, []string{"shop/data"}) || b != nil {
		t.Errorf("a has lost %v, b %v", a, b)
	}
}

// Routine rounds leave the ledgers alone, and peers that crash then find their heads all the same.
func TestRoutineRoundsWriteNoLedger(t *testing.T) {
	s, peers := newSite(t, "a", "b"), []string{"a", "b"}
	s.begin("a", "b", "one")
	saved := func(on string) []byte {
		data, err := os.ReadFile(filepath.Join(s.dirs[on], "ledger.json"))
		s.must(err)
		return data
	}
	head, text, lagging := "", "", map[string][]byte{}
	round := func() {
		text += "more"
		s.write("a", "file", text)
		s.end()
		s.copied("b")
		head = s.inventory("a").Data["data"].Head.Snapshot
	}
	s.copied("b")
	s.eventually("a round writes no ledger", func() bool {
		lagging["a"], lagging["b"] = saved("a"), saved("b")
		round()
		return slices.Equal(lagging["a"], saved("a")) && slices.Equal(lagging["b"], saved("b"))
	})
	for _, on := range peers {
		if s.peer(on).stop(); !strings.Contains(string(saved(on)), head) {
			t.Errorf("%s has stopped without saving its head", on)
		}
		s.must(os.WriteFile(filepath.Join(s.dirs[on], "ledger.json"), lagging[on], 0o600))
	}
	for _, on := range peers {
		s.start(on)
	}
	for _, on := range peers {
		want := lifecycle.Position{Epoch: s.record().Epoch().Number, Snapshot: head}
		s.eventually(on+" has its head", func() bool { return s.inventory(on).Data["data"].Head == want })
	}
	round()
	if s.finds("b", "data", text); len(s.inventory("b").Data) != 1 {
		t.Errorf("the copy was taken for diverged: %v", s.inventory("b").Data)
	}
}
