package filesync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

func TestDecide(t *testing.T) {
	parse := func(text string) (s side) { // content, mtime, and more
		if text != "" {
			s.version.Hash, s.Modified = text[:1], time.Unix(0, int64(text[1]))
			s.Torn, s.version.Mode = strings.Contains(text, "torn"), uint32(strings.Count(text, "+x"))
			_, s.Stamp, _ = strings.Cut(text, "#")
		}
		return s
	}
	for _, c := range []struct {
		base, machine, volume string
		way                   direction
		keep                  bool
	}{
		{"a2", "a3", "a1", equal, false},
		{"a2", "b3", "b4", equal, false},
		{"a2", "b1", "a2", push, false},
		{"a2", "a2+x", "b3", pull, false},
		{"a2", "a2", "b3", pull, false},
		{"a2", "a2", "a2+x", pull, false},
		{"a2", "b3", "c4", pull, true},
		{"a2", "b3", "a2+x", push, false},
		{"a2", "a2", "", push, false},
		{"a2", "a2", "b1", push, true},     // a failover
		{"a2#2", "a2", "b3#1", pull, true}, // and a write after it
		{"a2", "a2", "b3 torn", push, true},
		{"a2", "b3", "b3 torn", push, false},
		{"", "a1", "a2", equal, false},
		{"", "a3", "b2", pull, true},
		{"", "a1", "b2", pull, true},
		{"", "a1", "a2+x", pull, false},
		{"", "a1", "b2 torn", push, true},
	} {
		var base Base
		if s := parse(c.base); c.base != "" {
			base = baseOf(s.version, s, s)
		}
		if way, keep := decide(base, parse(c.machine), parse(c.volume), false); way != c.way || keep != c.keep {
			t.Errorf("%+v: got %d, %t", c, way, keep)
		}
	}
}

// rig is a pair whose volume is a directory.
type rig struct {
	*testing.T
	pair         Pair
	mine, theirs string
	writes       int
	before       func(*fileops.Request) // each request
	after        func() error           // each Put that has succeeded
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func inRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(100 * 365 * 24 * time.Hour) // or all files were of the future
		dir := t.TempDir()
		r := &rig{T: t, mine: dir + "/app.conf", theirs: t.TempDir() + "/file"}
		r.calm()
		r.pair = Pair{Dir: must(os.Open(dir)), Name: "app.conf", Volumes: r}
		r.pair.Keep = func() (*os.File, error) { return os.CreateTemp(dir, "kept") }
		defer r.pair.Dir.Close()
		r.write(r.mine)
		test(r)
	})
}

func (r *rig) calm() { r.before, r.after = func(*fileops.Request) {}, func() error { return nil } }

func (r *rig) File(ctx context.Context, req fileops.Request) (f fileops.File, _ io.ReadCloser, err error) {
	dir := filepath.Dir(r.theirs)
	if req.Op == fileops.Put {
		req.Body = bytes.NewReader(must(io.ReadAll(req.Body)))
	}
	switch r.before(&req); req.Op {
	case fileops.Get:
		return fileops.Read(dir, req)
	case fileops.Put, fileops.Chown:
		if f, err = fileops.Write(dir, req); err == nil {
			err = r.after()
		}
		return f, nil, err
	}
	for {
		f, err = fileops.Describe(dir, req.Path)
		if req.Op == fileops.Stat || f.ETag != req.IfNoneMatch || !backoff.Sleep(ctx, time.Second) {
			return f, nil, err
		}
	}
}

// write makes a new version of two blocks, whose time does not depend on the kernel's clock.
func (r *rig) write(path string) string {
	r.writes++
	check(os.WriteFile(path, fmt.Appendf(nil, "%04d%70000s%04[1]d", r.writes, ""), 0o644))
	check(os.Chtimes(path, time.Time{}, time.Unix(int64(r.writes), 0)))
	return ends(path)
}

func ends(path string) string {
	data := must(os.ReadFile(path))
	return string(data[:4]) + string(data[len(data)-4:])
}

func (r *rig) sync(base Base) Base { return must(r.pair.Sync(r.Context(), base)) }

func (r *rig) beside() []string { return must(filepath.Glob(filepath.Dir(r.mine) + "/*")) }

// A version may vanish only if a user or a service writes over it, or if a failover takes its only copy.
func TestWalk(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 4
	}
	for seed := range seeds {
		inRig(t, func(r *rig) {
			dice, base, owed := rand.New(rand.NewPCG(seed, 0)), r.sync(Base{}), map[string]bool{}
			write := func() {
				path := []string{r.mine, r.theirs}[dice.IntN(2)]
				delete(owed, ends(path))
				owed[r.write(path)] = true
			}
			failover := func() {}
			for step := range 80 {
				switch r.calm(); dice.IntN(10) {
				case 0, 1, 2:
					write()
					continue
				case 3:
					failover = r.replicate(failover)
				case 4:
					delete(owed, ends(r.theirs))
					owed[ends(r.mine)] = owed[ends(r.mine)] || ends(r.mine) == ends(r.theirs)
					failover()
					base = r.sync(base)
				case 5:
					base = Base{}
				case 6, 7:
					r.before = func(req *fileops.Request) { req.Body = io.LimitReader(req.Body, 66000) }
				case 8:
					r.after = func() error { return io.ErrUnexpectedEOF } // the reply is lost
				case 9:
					r.before = func(*fileops.Request) {
						if dice.IntN(3) == 0 {
							write()
						}
					}
				}
				next, err := r.pair.Sync(r.Context(), base)
				if err != nil && !errors.Is(err, fileops.ErrChanged) && !errors.Is(err, io.ErrUnexpectedEOF) {
					r.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
				if dice.IntN(5) > 0 { // else the daemon is killed
					base = next
				}
				found := map[string]bool{}
				for _, path := range append(r.beside(), r.theirs) {
					found[ends(path)] = true
				}
				for v, is := range owed {
					if is && !found[v] {
						r.Fatalf("seed %d, step %d: version %s is lost", seed, step, v)
					}
				}
				if v := ends(r.mine); v[:4] != v[4:] {
					r.Fatalf("seed %d, step %d: the machine has the torn version %s", seed, step, v)
				}
			}
			r.calm()
			if base = r.sync(base); ends(r.mine) != ends(r.theirs) || r.sync(base) != base {
				r.Errorf("seed %d: the sides do not come to rest", seed)
			}
		})
	}
}

// replicate returns a failover to the volume's present state, or the last one while the file is torn.
func (r *rig) replicate(last func()) func() {
	dir := filepath.Dir(r.theirs)
	f, data := must(fileops.Describe(dir, "file")), must(os.ReadFile(r.theirs))
	if f.Torn {
		return last
	}
	return func() {
		put := fileops.Request{Op: fileops.Put, Path: "file", Body: bytes.NewReader(data), Size: f.Size, Meta: &f.Meta}
		must(fileops.Write(dir, put))
	}
}

func TestCopiesKeepInodeModeAndTime(t *testing.T) {
	inRig(t, func(r *rig) {
		base, bound := r.sync(Base{}), must(os.Stat(r.theirs))
		for path, mode := range map[string]os.FileMode{r.mine: 0o600, r.theirs: 0o750} {
			want := r.write(path)
			check(os.Chmod(path, mode))
			base = r.sync(base)
			for _, path := range []string{r.mine, r.theirs} {
				if is := must(os.Stat(path)); ends(path) != want || is.Mode() != mode || is.ModTime().Unix() != int64(r.writes) {
					r.Errorf("%s has %s, %v, %v", path, ends(path), is.Mode(), is.ModTime())
				}
			}
		}
		r.before = func(req *fileops.Request) {
			if req.Op != fileops.Stat {
				r.Errorf("%s at rest", req.Op)
			}
		}
		if r.sync(base) != base || !os.SameFile(bound, must(os.Stat(r.theirs))) || len(r.beside()) != 1 {
			r.Errorf("the base or the inode has changed, or there are more files: %v", r.beside())
		}
		for _, spoil := range []func() error{
			func() error { return os.Remove(r.mine) }, func() error { return os.Symlink(r.theirs, r.mine) },
		} {
			check(spoil())
			if next, err := r.pair.Sync(r.Context(), base); err == nil || next != base {
				r.Errorf("without a regular file: %v, %v", next, err)
			}
		}
	})
}

func TestReplacingComesFirst(t *testing.T) {
	inRig(t, func(r *rig) {
		refusal, calls := errors.New("no snapshot"), 0
		r.pair.Replacing = func(context.Context, string) error { calls++; return refusal }
		base := r.sync(Base{})
		old := r.write(r.theirs)
		if base = r.sync(base); calls > 0 {
			t.Error("it was called although nothing in the volume was replaced")
		}
		edited := r.write(r.mine)
		if _, err := r.pair.Sync(r.Context(), base); !errors.Is(err, refusal) || ends(r.theirs) != old {
			t.Errorf("the volume has %s, and had %s: %v", ends(r.theirs), old, err)
		}
		refusal = nil
		if r.sync(base); calls != 2 || ends(r.theirs) != edited {
			t.Errorf("%d calls, and the volume has %s", calls, ends(r.theirs))
		}
	})
}

func TestVolumeWins(t *testing.T) {
	inRig(t, func(r *rig) {
		base, good := r.sync(Base{}), ends(r.mine)
		bad := r.write(r.mine)
		r.pair.VolumeWins = true
		r.sync(base)
		if all := r.beside(); ends(r.mine) != good || ends(r.theirs) != good || len(all) != 2 || ends(all[1]) != bad {
			t.Errorf("the machine has %s, and %v", ends(r.mine), all)
		}
	})
}

func TestAwait(t *testing.T) {
	inRig(t, func(r *rig) {
		for i, c := range []struct {
			change func()
			want   time.Duration
		}{
			{func() {}, time.Hour},
			{func() { r.write(r.mine) }, time.Second / 2},
			{func() { r.write(r.theirs) }, time.Second / 2},
		} {
			base := r.sync(Base{})
			ctx, cancel := context.WithTimeout(r.Context(), time.Minute+time.Hour)
			changed := time.Now().Add(time.Minute)
			go func() { time.Sleep(time.Minute); c.change() }()
			r.pair.Await(ctx, base)
			synctest.Wait()
			if cancel(); time.Since(changed) != c.want {
				r.Errorf("change %d is reported after %s", i, time.Since(changed))
			}
		}
	})
}

func TestRestoresAndInterruptedPulls(t *testing.T) {
	inRig(t, func(r *rig) {
		link := r.TempDir() + "/link"
		check(os.Link(r.mine, link))
		base := must(r.pair.Sync(r.Context(), Base{}))
		pulls := func(want string, files int) {
			r.Helper()
			base = must(r.pair.Sync(r.Context(), base))
			if all := must(os.ReadDir(filepath.Dir(r.mine))); ends(link) != want || len(all) != files {
				r.Errorf("a hard link has %s, want %s; the directory has %v", ends(link), want, all)
			}
		}
		restored := r.write(r.theirs)
		check(os.Chtimes(r.theirs, time.Time{}, time.Unix(0, 1)))
		r.pair.Restored = func(context.Context) (bool, error) { return true, nil }
		pulls(restored, 1)

		check(os.WriteFile(filepath.Join(filepath.Dir(r.mine), r.pair.marker()), nil, 0o600))
		r.write(r.mine) // as a half-written file does, it differs from both
		pulls(r.write(r.theirs), 2)
	})
}

func TestAnOutdatedFileNeverReplacesWrites(t *testing.T) {
	privileged.Require(t)
	for _, first := range []func(Pair, context.Context, Base) (Base, error){Pair.Sync, Pair.Yield} {
		inRig(t, func(r *rig) {
			base := r.sync(Base{})
			r.before = func(req *fileops.Request) {
				if req.Op == fileops.Put {
					r.Error("the volume's content is overwritten")
				}
			}
			written := r.write(r.theirs)
			check(errors.Join(os.Chmod(r.theirs, 0o600), os.Chown(r.mine, 1000, -1)))
			base = must(first(r.pair, r.Context(), base))
			if f := must(r.pair.Stat(r.Context())); f.UID != 1000 || f.Mode != 0o600 {
				r.Errorf("the volume's file has %+v", f.Meta)
			}
			if base = r.sync(base); ends(r.mine) != written || len(r.beside()) != 1 {
				r.Errorf("after chown the machine has %s, and %v", ends(r.mine), r.beside())
			}

			written, edited := r.write(r.theirs), r.write(r.mine)
			r.sync(must(first(r.pair, r.Context(), base)))
			if all := r.beside(); ends(r.mine) != written || len(all) != 2 || ends(all[1]) != edited {
				r.Errorf("after an edit the machine has %s, and %v", ends(r.mine), all)
			}
		})
	}
}
