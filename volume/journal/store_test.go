package journal

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// headsOf reads "a1 b2" as the snapshot 1 of the volume a, and 2 of b.
func headsOf(text string) Heads {
	heads := Heads{}
	for word := range strings.FieldsSeq(text) {
		heads[word[:1]] = lifecycle.Position{Epoch: 1, Snapshot: word[1:]}
	}
	return heads
}

// attached is a store that writes into one of its directories.
type attached struct {
	*Store
	dir string
}

func open(dir string) attached { return openWith(dir, 1<<40, 1<<40) }

// openWith returns a store that has so many bytes free for its journals, and in each pool.
func openWith(dir string, journal, pool int64) attached {
	s := NewStore(Space{func(string) (int64, error) { return journal, nil }, func(string) (int64, error) { return pool, nil }})
	must(0, s.Attach(dir))
	return attached{s, dir}
}

func (s attached) trim(heads Heads, gone func(string) bool) {
	s.Trim(heads, gone)
	must(0, s.Sweep())
}

func keepAll(string) bool { return false }

// primary is the other end of a session.
type primary struct {
	net.Conn
	confirmed uint64
}

// send begins a session with words: marks as "a1,b2", files to create as "a:name", and "!" for a barrier.
func send(s attached, volumes []string, words string) *primary {
	ours, theirs := net.Pipe()
	p := &primary{Conn: ours}
	go func() { _ = s.Receive(theirs, s.dir, volumes, func() error { return nil }) }()
	go func() {
		in := NewReader(ours)
		for f, err := in.Next(); err == nil && f.Kind() == KindConfirm; f, err = in.Next() {
			p.confirmed = f.Number()
		}
	}()
	p.send(words)
	return p
}

func (p *primary) send(words string) {
	for i, word := range strings.Fields(words) {
		f := Numbered(KindBarrier, uint64(i))
		if volume, name, is := strings.Cut(word, ":"); is {
			attr := Attr{Mode: unix.S_IFREG | 0o600, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
			f = (&Change{Op: Create, Volume: volume, Path: name, Attr: attr}).Append(nil)
		} else if word != "!" {
			f = must(JSON(KindMark, headsOf(strings.ReplaceAll(word, ",", " "))))
		}
		must(p.Write(f))
	}
	synctest.Wait()
}

func replayed(t *testing.T, s attached, heads, name string) (string, error) {
	dir := t.TempDir()
	err := s.Replay(t.Context(), headsOf(heads), name, dir)
	var names []string
	for _, entry := range must(os.ReadDir(dir)) {
		names = append(names, entry.Name())
	}
	return strings.Join(names, ""), err
}

func TestWhatFollowsAHead(t *testing.T) {
	for _, tt := range []struct {
		name, sessions, heads, a, b string
	}{
		{"all since the mark", "a1,b1 a:x b:y a2,b2 a:z", "a1 b1", "xz", "y"},
		{"nothing before it", "a1,b1 a:x b:y a2,b2 a:z", "a2 b2", "z", ""},
		{"a volume that was idle", "a1,b1 a:x a2,b1 b:y", "a2 b1", "", "y"},
		{"a head without a mark", "a1,b1 a:x", "a2 b2", "", ""},
		{"the last session with the same heads", "a1,b1 a:x | a1,b1 a:y", "a1 b1", "y", ""},
		{"not a session whose heads have yet to come", "a1,b1 a:x | a2,b1 b:y", "a1 b1", "x", ""},
		{"a group that has parted", "a1,b1 a:x b:y", "a5 b1", "", "y"},
		{"a disk that is away", "a1,b1 a:x b:y", "a1", "x", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				s := open(dir)
				for words := range strings.SplitSeq(tt.sessions, "|") {
					defer send(s, []string{"a", "b"}, words+" !").Close()
				}
				s.trim(headsOf(tt.heads), keepAll)
				for name, want := range map[string]string{"a": tt.a, "b": tt.b} {
					for _, s := range []attached{open(dir), s} {
						if got, err := replayed(t, s, tt.heads, name); got != want || err != nil || want != "" && !s.Has(headsOf(tt.heads), name) {
							t.Errorf("%s gets %q, %v; want %q", name, got, err, want)
						}
					}
				}
			})
		})
	}
}

func TestNothingIsConfirmedWithoutTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t.TempDir())
		p := send(s, []string{"a"}, "a2 a:x !")
		defer p.Close()
		for _, heads := range []Heads{{}, headsOf("a1"), {"a": {Epoch: 2, Snapshot: "3"}}, headsOf("a2")} {
			s.trim(heads, keepAll)
			if synctest.Wait(); (p.confirmed == 2) != (heads["a"].Snapshot == "2") {
				t.Errorf("with %v it has confirmed %d", heads, p.confirmed)
			}
		}
	})
}

// A file that is used again has the frames of its last use behind its own. A power cut leaves any beginning of these.
// Otherwise the old primary could get a write confirmed after the failover.
func TestAnEmptySessionIsEndedByAReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t.TempDir())
		p := send(s, []string{"a"}, "a1 !")
		defer p.Close()
		if !s.Has(headsOf("a1"), "a") {
			t.Fatal("no replay is asked for while a session is open")
		}
		must(replayed(t, s, "a1", "a"))
		if _, err := p.Write(Numbered(KindBarrier, 9)); err == nil || s.Has(headsOf("a1"), "a") {
			t.Error("the session has outlived the replay")
		}
	})
}

func TestATornEndIsABeginningOfTheChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := open(dir)
		p := send(s, []string{"a"}, "a1 a:p a:q a:r a:s a:t a2 !")
		s.trim(headsOf("a2"), keepAll)
		before := must(os.ReadFile(s.spares[s.dir][0]))
		p.send("a3 a:x a:y !")
		p.Close()
		path, seen := s.segments[1].path(), map[string]bool{}
		after := must(os.ReadFile(path))
		for n := range after {
			must(0, os.WriteFile(path, append(after[:n:n], before[n:]...), 0o600))
			got, err := replayed(t, open(dir), "a2", "a")
			seen[fmt.Sprint(got, err)] = true
		}
		if !reflect.DeepEqual(seen, map[string]bool{"<nil>": true, "x<nil>": true, "xy<nil>": true}) {
			t.Errorf("the replays give %v", seen)
		}
		synctest.Wait()
		if s.trim(headsOf("a4"), keepAll); len(must(filepath.Glob(dir+"/*"))) > 0 || !s.Unused() {
			t.Error("files are left")
		}
	})
}

func TestDamageBeforeTheEndIsNotReplayedInSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := open(dir)
		send(s, []string{"a"}, "a1 a:x a:y a2 a:z !").Close()
		path := s.segments[0].path()
		must(0, os.Truncate(path, must(os.Stat(path)).Size()-1))
		if _, err := replayed(t, s, "a1", "a"); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("the replay ends with %v", err)
		}
	})
}

func TestAFullDiskTakesNoJournal(t *testing.T) {
	s := openWith(t.TempDir(), 1<<20, 1<<40)
	if err := s.Admits(s.dir, nil); !errors.Is(err, syscall.ENOSPC) {
		t.Error(err)
	}
}

func TestNoPathLeavesTheTree(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	must(0, errors.Join(os.Symlink(outside, dir+"/link"), os.Symlink(outside+"/f", dir+"/file"), os.WriteFile(outside+"/f", nil, 0o600)))
	tree := must(OpenTree(dir))
	defer tree.Close()
	for _, path := range []string{"link/f", "file", "../" + filepath.Base(outside) + "/f", outside + "/f", "", ".."} {
		for _, op := range []Op{Write, Truncate} {
			if tree.Redo(&Change{Op: op, Path: path, Data: []byte("x"), Length: 1}) == nil || must(os.Stat(outside+"/f")).Size() > 0 {
				t.Errorf("%q is written", path)
			}
		}
	}
}

func FuzzChange(f *testing.F) {
	f.Add((&Change{Op: Write, Volume: "v", Path: "a/b", Offset: -1, Data: []byte("x"), Attr: Attr{UID: 1<<32 - 1}}).Append(nil)[headerSize:])
	f.Fuzz(func(t *testing.T, payload []byte) {
		if c, err := ParseChange(payload); err == nil {
			if again := must(ParseChange(Frame(c.Append(nil)).Payload())); !reflect.DeepEqual(c, again) {
				t.Errorf("%+v is read back as %+v", c, again)
			}
		}
	})
}

// The store has numbered other segments alike while the pool was away.
func TestAPoolReturnsWithItsJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, pool := t.TempDir(), t.TempDir()
		before := open(pool)
		session := send(before, []string{"a"}, "a1 a:x !")
		before.Retain(nil)
		if synctest.Wait(); !before.Unused() || session.Close() != nil {
			t.Error("the store still uses the pool that is away")
		}

		s := open(own)
		defer send(s, []string{"b"}, "b1 b:y b2 b:z !").Close()
		must(0, s.Attach(pool))
		for name, want := range map[string]string{"a": "x", "b": "yz"} {
			if got, err := replayed(t, s, "a1 b1", name); got != want || err != nil {
				t.Errorf("%s has %q: %v", name, got, err)
			}
		}

		defer send(s, []string{"a"}, "a2 a:w !").Close() // in the other directory
		if s.trim(headsOf("a1 b1"), keepAll); !s.Needs(pool, "a") {
			t.Error("the pool is not needed before the next snapshot has arrived")
		}
		if s.trim(headsOf("a2 b1"), keepAll); s.Needs(pool, "a") || len(must(os.ReadDir(pool))) > 0 {
			t.Error("the pool still has a journal")
		}
	})
}
