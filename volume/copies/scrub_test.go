package copies

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/damage"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

// Each of these is one block of a file, and tail its end.
var first, second, tail = strings.Repeat("1st.", 1024), strings.Repeat("2nd.", 1024), strings.Repeat("end.", 700)

// rot changes a byte wherever a peer's pool has a text.
func (s *site) rot(on, text string) {
	s.t.Helper()
	s.must(s.peer(on).shelf.opened().(*btrfs.Store).Sync())
	image, err := os.OpenFile(filepath.Join(s.dirs[on], "pool.img"), os.O_RDWR|os.O_SYNC, 0)
	s.must(err)
	defer image.Close()
	in, block := bufio.NewReaderSize(image, 1<<20), make([]byte, 4096)
	for at := int64(0); err == nil; at += int64(len(block)) {
		if _, err = io.ReadFull(in, block); err == nil && string(block[:len(text)]) == text {
			_, err := image.WriteAt([]byte("?"), at)
			s.must(err)
		}
	}
}

// scrubbed scrubs a peer until just these files are damaged there, which its record says too.
func (s *site) scrubbed(on, files string) {
	s.t.Helper()
	s.eventually(on+" has the damage "+files, func() bool {
		result, err := s.peer(on).Scrub(s.t.Context(), on)
		s.t.Log(on, result, err)
		return err == nil && result.Failed == "" && s.inventory(on).Data["data"].Damaged == files &&
			slices.Contains(s.record().Damaged, on) == (files != "")
	})
}

// onDisk has a pod read the file past the page cache.
func (s *site) onDisk(on string) (string, error) {
	f, err := os.Open(filepath.Join(s.open(on, "data"), "file"))
	s.must(err)
	defer f.Close()
	s.must(errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)))
	text, err := io.ReadAll(f)
	return string(text), err
}

func TestTwoDamagedSidesMendEachOther(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", first+second+tail)
	s.copied("b")
	s.rot("a", tail)
	s.rot("b", first)
	s.eventually("the error counters have the primary mended", func() bool {
		text, err := s.onDisk("a")
		return err == nil && text == first+second+tail && s.inventory("a").Damage["data"].Files == `"file"`
	})
	s.scrubbed("b", "")
	if text, err := s.onDisk("b"); err != nil || text != first+second+tail {
		t.Errorf("the copy is not mended: %v", err)
	}
}

func TestMendingTakesBackNoWrite(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", first)
	s.copied("b")
	s.change(func() { s.cut["b"] = true })
	s.write("a", "file", second)
	s.write("a", "other", "saved")
	s.rot("a", second)
	s.change(func() { s.cut["b"] = false })
	s.scrubbed("a", `"file"`)
	if text, err := s.onDisk("a"); text == first {
		t.Errorf("the file has gone back to its copy: %v", err)
	}

	dir, done, err := s.peer("a").Snapshot(t.Context(), "data")
	s.must(err)
	var saved bytes.Buffer
	if left, is := errors.AsType[*damage.LeftOut](archive.Write(t.Context(), &saved, dir)); !is || left.Files != `"file"` {
		t.Errorf("the archive ends with %v", left)
	}
	into := t.TempDir()
	s.must(errors.Join(done(), archive.Unpack(t.Context(), &saved, into, nil)))
	if all, err := os.ReadDir(into); err != nil || len(all) != 1 || all[0].Name() != "other" {
		t.Errorf("the archive has %v: %v", all, err)
	}

	s.write("a", "file", "replaced")
	s.scrubbed("a", "")
}

func TestACopyThatTakesNoDifferenceIsSentAnew(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", first+tail)
	s.copied("b")
	s.rot("a", first)
	s.rot("b", first)
	s.scrubbed("b", `"file"`)
	s.write("a", "file", "replaced")
	s.end()
	s.scrubbed("a", "")
	s.copied("b")
	s.scrubbed("b", "")
	s.finds("b", "data", "replaced")
}

func TestChecksumsFindRotWithoutBtrfs(t *testing.T) {
	s := newSite(t, "a", "plain")
	s.begin("a", "plain", first+tail)
	s.copied("plain")
	s.scrubbed("plain", "")
	path := filepath.Join(s.dirs["plain"], "plain/data", s.inventory("plain").Data["data"].Head.Snapshot, "file")
	was, err := os.Stat(path)
	s.must(err)
	s.must(errors.Join(os.WriteFile(path, []byte(second+tail), 0), os.Chtimes(path, time.Time{}, was.ModTime())))
	if s.peer("plain").scrubs.vouch(t.Context(), "data", filepath.Base(filepath.Dir(path))) == nil {
		t.Error("the rotten snapshot would be sent to a new copy")
	}
	s.scrubbed("plain", "")
	s.finds("plain", "data", first+tail)
}

func TestCopyWithoutRoomIsRefused(t *testing.T) {
	s := newSite(t, "a", "b")
	s.change(func() { s.room = 31 << 20 })
	s.begin("a", "b", strings.Repeat(first, 1024))
	s.eventually("b has no room", func() bool {
		return slices.Contains(s.record().Cramped, "b") && s.inventory("a").Health["data"].Copies["b"] != ""
	})
	s.change(func() { s.room = 1 << 40 })
	s.copied("b")
	s.eventually("b has room", func() bool { return s.record().Cramped == nil })
}

func TestScheduledScrubIsNotedUnlessItIsCutOff(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", first)
	s.copied("b")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, ctx := range []context.Context{ended, t.Context()} {
		b := s.peer("b")
		scheduled := &scrubber{job: b.scrubs.job, volumes: b.scrubbable}
		scheduled.slowly(ctx)
		if _, err := os.Stat(scheduled.file()); (err == nil) != (ctx.Err() == nil) {
			t.Errorf("after a scrub that has ended with %v: %v", ctx.Err(), err)
		}
	}
}
