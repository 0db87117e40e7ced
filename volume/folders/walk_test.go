package folders

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// world has a folder and its volume as flat directories. Each write is a new file, and none may ever be lost.
type world struct {
	*testing.T
	program      // for what no walk does
	random       *rand.Rand
	home, volume string
	machine      folder.Machine
	record       *record
	bound, calm  bool
	written      []string
	room         mountwire.Room
}

var errFault = errors.New("a fault")

func newWorld(t *testing.T, seed uint64) *world {
	privileged.Require(t)
	top, err := os.MkdirTemp("/dev/shm", "folders") // where a sync takes no time
	w := &world{T: t, random: rand.New(rand.NewPCG(seed, 0)), home: top + "/home", volume: top + "/volume", machine: folder.Machine(top)}
	w.must(err)
	t.Cleanup(func() { w.must(os.RemoveAll(top)) })
	w.record = newRecord(w.machine, folder.Entry{Namespace: "app", Claim: "data", Path: w.home + "/data"})
	w.record.Fresh = true
	w.must(os.Mkdir(w.volume, 0o755), w.record.createMissing(), w.record.save())
	return w
}

func (w *world) must(errs ...error) {
	w.Helper()
	if err := errors.Join(errs...); err != nil {
		w.Fatal(err)
	}
}

func (w *world) write(dir string) {
	name := fmt.Sprint("write-", len(w.written))
	w.must(os.WriteFile(filepath.Join(dir, name), nil, 0o644))
	w.written = append(w.written, name)
}

// shown is where the user's writes go.
func (w *world) shown() string {
	if w.bound {
		return w.volume
	}
	return w.record.Path
}

// chance lets the user write, or the step fail.
func (w *world) chance() error {
	switch n := w.random.IntN(24); {
	case w.calm:
	case n == 0:
		return errFault
	case n < 3:
		w.write(w.shown())
	}
	return nil
}

func (w *world) names(dir string) (all []string) {
	entries, err := os.ReadDir(dir)
	w.must(err)
	for _, entry := range entries {
		all = append(all, entry.Name())
	}
	return all
}

func (w *world) open() (*os.File, error) { return os.Open(w.volume) }
func (w *world) bind() error             { w.bound = true; return w.chance() }
func (w *world) seal() error             { return w.unbind() }
func (w *world) unbind() error           { w.bound = false; return w.chance() }

func (w *world) fingerprint(_ context.Context, dir *os.File) (string, error) {
	return fmt.Sprint("/", path.Join(w.names(beneath.Self(fd(dir)))...), " ", w.random.IntN(2)), w.chance()
}

func (w *world) difference(_ context.Context, a, b *os.File) (at string, _ error) {
	if !slices.Equal(w.names(beneath.Self(fd(a))), w.names(beneath.Self(fd(b)))) {
		at = "some file"
	}
	return at, w.chance()
}

func (w *world) measure(context.Context, *os.File, *os.File) (mountwire.Room, error) {
	return w.room, nil
}

func (w *world) mirror(_ context.Context, from, to *os.File, _ int64) error {
	want, target := w.names(beneath.Self(fd(from))), beneath.Self(fd(to))
	for _, name := range w.names(target) {
		w.must(os.Remove(filepath.Join(target, name)))
	}
	if err := w.chance(); err != nil {
		return err
	}
	for _, name := range want {
		w.must(os.WriteFile(filepath.Join(target, name), nil, 0o644))
	}
	return nil
}

func (w *world) do(verb func(directory) error) error {
	err := at(w.record, func(p place) error { return verb(directory{p, w, w}) })
	if !errors.Is(err, errFault) {
		w.must(err)
	}
	return err
}

func (w *world) importer(mirror func() error) error {
	w.record.Importing = true
	return errors.Join(w.record.save(), mirror())
}

func (w *world) losePower() {
	all, err := readRecords(w.machine)
	w.must(err)
	w.record, w.bound = all[0], false
}

// pass takes the steps that decide returns. The power may fail between any two.
func (w *world) pass(d directory, claim claimFacts) (err error) {
	for f := (facts{began: w.record.Phase, claim: claim, confirmed: true, locked: true}); err == nil; {
		if w.chance() != nil {
			w.losePower()
			return errFault
		}
		switch f.note(w.record); decide(f) {
		case stepImport:
			err = d.importAhead(w.Context(), false, w.importer)
		case stepCover:
			err = d.takeOver(w.Context(), false, w.importer)
		case stepExport:
			err = d.export(w.Context())
		case stepUncover:
			err = d.restore()
		default:
			if f.phase == covered {
				return d.show()
			}
			return nil
		}
	}
	return err
}

func (w *world) attach(d directory) error { return w.pass(d, claimFacts{wants: folder.Attached}) }

func (w *world) release(d directory) error {
	return w.pass(d, claimFacts{wants: folder.Released, unanswered: w.random.IntN(2) == 0})
}

// check looks for each write in these directories, and in what the record says is kept.
func (w *world) check(dirs ...string) {
	w.Helper()
	found := map[string]bool{}
	for _, dir := range append(dirs, w.record.kept()...) {
		for _, name := range w.names(dir) {
			found[name] = true
		}
	}
	for _, name := range w.written {
		if !found[name] {
			w.Fatalf("%s is lost; the record is %s", name, w.record.stored)
		}
	}
	if beside := w.names(w.home); len(beside) != 1+len(w.record.kept()) {
		w.Fatalf("there is litter among %v", beside)
	}
}

func TestWalk(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			for range 30 {
				switch r := w.record; w.random.IntN(8) {
				case 0, 1:
					if w.do(w.attach) == nil && !w.bound {
						t.Fatal("it is attached, and not mounted")
					}
				case 2, 3:
					_ = w.do(w.release) // a fault is a step like any other
				case 4:
					w.write(w.shown())
				case 5:
					if !r.Fresh && !r.Importing { // the service, perhaps started from another machine
						w.write(w.volume)
					}
				case 6:
					if r.Phase == covered && r.Files != scratch { // a shell from before
						w.must(w.do(func(d directory) error {
							return d.files(func(f *os.File) error { w.write(beneath.Self(fd(f))); return nil })
						}))
					}
				case 7:
					w.losePower()
				}
			}
			w.calm = true
			w.must(w.do(w.attach), w.do(w.release))
			w.check(w.record.Path)
			if files, volume := w.names(w.record.Path), w.names(w.volume); !slices.Equal(files, volume) {
				t.Errorf("the folder has %v, and its volume %v", files, volume)
			}
		})
	}
}

func TestAReleaseWithoutRoomCopiesNothing(t *testing.T) {
	w := newWorld(t, 0)
	w.calm = true
	w.must(w.do(w.attach))
	w.write(w.volume)
	w.room = mountwire.Room{Needed: 5 << 30, Free: 2 << 30}
	err := at(w.record, func(p place) error { return w.release(directory{p, w, w}) })
	if !lacksRoom(err) || !strings.Contains(err.Error(), "free 3GiB") || !w.bound || w.record.Files == scratch {
		t.Fatalf("the error is %v, and the record %s", err, w.record.stored)
	}
	w.room.Free = w.room.Needed
	w.must(w.do(w.release))
	w.check(w.record.Path)
}

func TestOneWriterMakesNoConflict(t *testing.T) {
	w := newWorld(t, 0)
	w.calm = true
	for _, verb := range slices.Repeat([]func(directory) error{w.attach, w.release}, 3) {
		w.write(w.shown())
		w.must(w.do(verb))
		if w.check(w.shown()); len(w.record.Kept) > 0 {
			t.Fatalf("kept: %v", w.record.Kept)
		}
	}
}

// The power fails after each step of making a cover, which are those of taking it apart, and somebody takes the free name.
func TestHalfMadeCovers(t *testing.T) {
	for done := range 5 {
		for _, goOn := range []bool{false, true} {
			w := newWorld(t, 0)
			w.write(w.record.Path)
			hidden := place{record: w.record}.hidden()
			cover := filepath.Join(w.home, hidden)
			for _, step := range []func() error{
				func() error { return os.Mkdir(cover, 0) },
				func() error { return os.WriteFile(filepath.Join(cover, folder.Notice), nil, 0o600) },
				func() error { return os.Rename(w.record.Path, filepath.Join(cover, hidden)) },
				func() error { defer w.write(w.record.Path); return os.Mkdir(w.record.Path, 0o755) },
			}[:done] {
				w.must(step())
			}
			if goOn {
				w.must(w.do(directory.cover))
				w.check(filepath.Join(w.record.Path, hidden))
			}
			w.must(w.do(directory.uncover))
			if w.check(w.record.Path); !slices.Equal(w.names(w.record.Path), w.written[:1]) {
				t.Errorf("after %d steps it has %v", done, w.names(w.record.Path))
			}
		}
	}
}

func TestNoSymlinkIsFollowed(t *testing.T) {
	for _, link := range []string{"/data", ""} {
		w := newWorld(t, 0)
		w.calm = true
		w.write(w.record.Path)
		w.must(os.Rename(w.home+link, string(w.machine)+"/other"), os.Symlink(string(w.machine)+"/other", w.home+link))
		if err := at(w.record, func(p place) error { return w.attach(directory{p, w, w}) }); err == nil || len(w.names(w.volume)) > 0 {
			t.Errorf("a link in the place of home%s: %v, and the volume has %v", link, err, w.names(w.volume))
		}
	}
}

// A folder of another machine meets a volume with other files, and any step may fail.
func TestTheChosenSideWinsAndBothAreKept(t *testing.T) {
	for seed := range uint64(80) {
		w := newWorld(t, seed)
		w.write(w.record.Path)
		w.write(w.volume)
		w.record.Fresh, w.record.Wins = false, []folder.Side{folder.TheFolder, folder.TheVolume}[seed%2]
		for w.must(w.record.save()); w.do(w.attach) != nil; {
			w.losePower()
		}
		if served := w.names(w.volume); !slices.Contains(served, w.written[seed%2]) || slices.Contains(served, w.written[1-seed%2]) {
			t.Errorf("seed %d: the volume has %v", seed, served)
		}
		w.check(w.volume)
	}
}
