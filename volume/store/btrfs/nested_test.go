package btrfs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// copied takes a snapshot of volume a and makes it the files of b, whose path it returns, with the stream's length.
func copied(t *testing.T, s *Store, last *volume.Snapshot) (path string, sent int) {
	t.Helper()
	taken, err := s.Snapshot(t.Context(), "a")
	must(t, err)
	var stream bytes.Buffer
	must(t, s.Send(t.Context(), "a", taken.ID, last.ID, &stream))
	sent, *last = stream.Len(), taken
	_, err = s.Receive(t.Context(), "b", &stream)
	must(t, err, s.Restore(t.Context(), "b", taken.ID))
	return filepath.Join(s.top, "b", files), sent
}

// flat is volumetest.Describe across subvolumes, each of which numbers its inodes anew.
func flat(t *testing.T, top string, subvolumes ...string) (all string) {
	t.Helper()
	for _, dir := range subvolumes {
		entries, err := os.ReadDir(filepath.Join(top, dir))
		must(t, err)
		for _, e := range entries {
			info, err := e.Info()
			must(t, err)
			all += dir + "/" + e.Name() + " " + info.Mode().String() + " " + info.ModTime().String() + "\n"
			if !e.IsDir() {
				all += volumetest.Describe(t, filepath.Join(top, dir, e.Name()))
			}
		}
	}
	return all
}

func TestNestedSubvolumesAreCopied(t *testing.T) {
	cfg, pod := small(t), new(volumetest.Pod)
	cfg.Freeze = pod.Freeze
	s, last := open(t, cfg), volume.Snapshot{}
	top := made(t, s, "a", 0)
	in := func(name string) string { return filepath.Join(top, name) }
	check := func(what string, most int, dirs ...string) {
		t.Helper()
		before := last
		there, sent := copied(t, s, &last)
		if got, want := flat(t, there, dirs...), flat(t, top, dirs...); got != want || last == before || sent > most {
			t.Fatalf("%s: after %d bytes the copy has\n%s\nwant\n%s", what, sent, got, want)
		}
		must(t, at(top, func(f *os.File) error { return unix.Syncfs(int(f.Fd())) }))
		was, err := os.Stat(filepath.Join(cfg.Dir, "pool.img"))
		must(t, err)
		again, err := s.Snapshot(t.Context(), "a")
		is, err2 := os.Stat(filepath.Join(cfg.Dir, "pool.img"))
		must(t, err, err2)
		if again != last || !is.ModTime().Equal(was.ModTime()) {
			t.Fatalf("%s: at rest there is %v after %v, or the pool was written to", what, again, last)
		}
	}
	must(t, os.MkdirAll(in("var/lib"), 0o755), makeSubvolume(in("var/lib/x")), makeSubvolume(in("var/lib/x/y")),
		file(in("var/lib/x/large"), 2<<20), file(in("var/lib/x/y/small"), 100),
		copySubvolume(in("var/lib/x/y"), in("frozen"), readOnly))
	check("made", 3<<20, ".", "var/lib", "var/lib/x", "var/lib/x/y", "frozen")
	frozen := pod.Frozen()
	must(t, file(in("var/lib/x/y/more"), 100))
	check("one changed", 10_000, "var/lib/x", "var/lib/x/y")
	must(t, file(in("file"), 100))
	check("the top changed", 10_000, ".", "var/lib/x")
	if pod.Frozen() != frozen {
		t.Error("the pod was frozen for changes in one subvolume")
	}
	if used, err := s.Used("a"); err != nil || used < 2<<20 {
		t.Errorf("it takes %d, %v", used, err)
	}
	must(t, os.Rename(in("var/lib/x/y"), in("y")), deleteSubvolume(in("frozen")))
	check("moved", 10_000, ".", "y", "var/lib/x")

	stop := pod.Count(t, top, in("y"))
	taken, err := s.Snapshot(t.Context(), "a")
	stop()
	must(t, err)
	if a, b := volumetest.Counted(t, s, "a", taken, ""), volumetest.Counted(t, s, "a", taken, "y"); a != b && a != b+1 {
		t.Errorf("the top is at record %d and the nested subvolume at %d", a, b)
	}
	must(t, deleteSubvolume(in("y")), deleteSubvolume(in("var/lib/x")))
	check("deleted", 10_000, ".", "var/lib")
}

// Snapshots of earlier versions have placeholders. A copy has them too if it was the volume's home, and else not.
func TestPlaceholders(t *testing.T) {
	for _, home := range []bool{false, true} {
		t.Run("", func(t *testing.T) {
			s, ctx := open(t, small(t)), t.Context()
			top, last := made(t, s, "a", 0), volume.NewSnapshot(time.Now(), volume.Snapshot{})
			must(t, makeSubvolume(top+"/x"), file(top+"/x/file", 100), os.Mkdir(top+"/dir", 0o755), makeSubvolume(top+"/dir/y"),
				copySubvolume(top, filepath.Join(s.top, "a", last.ID), readOnly))
			if home {
				must(t, s.Clone(ctx, "b", "a", last.ID))
			} else {
				var stream bytes.Buffer
				must(t, s.Send(ctx, "a", last.ID, "", &stream))
				_, err := s.Receive(ctx, "b", &stream)
				must(t, err)
			}
			if again, err := s.Snapshot(ctx, "a"); err != nil || again == last {
				t.Errorf("a snapshot without the nested subvolumes is taken as up to date: %v", err)
			}
			must(t, deleteSubvolume(top+"/dir/y"), os.Remove(top+"/dir"))
			there, _ := copied(t, s, &last)
			if got, want := flat(t, there, ".", "x"), flat(t, top, ".", "x"); got != want {
				t.Errorf("the copy has\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestOneBusyVolumeFreezesNothing(t *testing.T) {
	cfg, pod := small(t), new(volumetest.Pod)
	cfg.Freeze = pod.Freeze
	s := open(t, cfg)
	busy, _ := made(t, s, "a", 0), made(t, s, "b", 0)
	_, err := s.SnapshotAll(t.Context(), []string{"a", "b"})
	must(t, err)
	frozen := pod.Frozen()
	defer pod.Count(t, busy)()
	if _, err := s.SnapshotAll(t.Context(), []string{"a", "b"}); err != nil || pod.Frozen() != frozen {
		t.Errorf("frozen %d times: %v", pod.Frozen()-frozen, err)
	}
}

func TestNoCOWIsCopied(t *testing.T) {
	for name, prepare := range map[string]func(string) error{
		"by the kernel": func(path string) error { return os.Mkdir(path, 0o755) },
		"by comparison": makeSubvolume,
	} {
		t.Run(name, func(t *testing.T) {
			s, last := open(t, small(t)), volume.Snapshot{}
			top := made(t, s, "a", 0)
			set := func(name string, on bool) error {
				return at(filepath.Join(top, name), func(f *os.File) error { return beneath.SetNoCOW(int(f.Fd()), on) })
			}
			check := func(want string) {
				t.Helper()
				there, _ := copied(t, s, &last)
				d, err := beneath.Open(there)
				must(t, err)
				defer d.Close()
				var got []string
				must(t, d.Walk("", func(path string, fd int, _ *unix.Stat_t) error {
					on, err := beneath.NoCOW(fd)
					if on {
						got = append(got, "/"+path)
					}
					return err
				}))
				if strings.Join(got, " ") != want {
					t.Errorf("NOCOW is on %v; want %s", got, want)
				}
			}
			must(t, prepare(top+"/db"), file(top+"/db/older", 9000), set("db", true), file(top+"/db/table", 9000),
				os.WriteFile(top+"/empty", nil, 0o600))
			check("/db /db/table")
			must(t, set("", true), set("db", false), file(top+"/db/newer", 9000), set("empty", true), file(top+"/empty", 9000))
			check("/ /db/table /empty")
			must(t, file(top+"/db/newest", 9000), file(top+"/new", 9000))
			check("/ /db/table /empty /new")
		})
	}
}

// A dry run that is cut short does not find the long path. Then only one attempt fails.
func TestLongPathAfterDryRun(t *testing.T) {
	s, ctx := open(t, small(t)), t.Context()
	s.dryRun = 0
	root, err := os.OpenRoot(made(t, s, "a", 0))
	must(t, err)
	defer root.Close()
	must(t, root.MkdirAll(strings.Repeat(strings.Repeat("x", 200)+"/", 25), 0o755))
	taken, err := s.Snapshot(ctx, "a")
	must(t, err)
	var stream bytes.Buffer
	if err := s.Send(ctx, "a", taken.ID, "", &stream); err != nil {
		stream.Reset()
		must(t, s.Send(ctx, "a", taken.ID, "", &stream))
	}
	_, err = s.Receive(ctx, "b", &stream)
	must(t, err)
}

// Earlier versions have left snapshots the size of their volume.
func TestLimitsOfOldSnapshots(t *testing.T) {
	cfg := small(t)
	s := open(t, cfg)
	top := made(t, s, "a", 2<<20)
	old := filepath.Join(s.top, "a", volume.NewSnapshot(time.Now(), volume.Snapshot{}).ID)
	must(t, at(top, func(f *os.File) error { return named(old, ioSnapCreate, volArgs{fd: int64(f.Fd()), flags: readOnly}) }))
	open(t, cfg)
	for path, want := range map[string]int64{top: 2 << 20, old: 0} {
		id, err := idOf(path)
		must(t, err, at(path, func(f *os.File) error {
			got, err := limitOf(f, id)
			if got != want {
				t.Errorf("%s is limited to %d; want %d", path, got, want)
			}
			return err
		}))
	}
}
