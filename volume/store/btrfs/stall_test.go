package btrfs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestStalling(t *testing.T) {
	s, ok := counter(t, small(t))
	s.large, s.stalling = 0, 256<<10
	are := func(when string, want ...string) {
		t.Helper()
		ok(commitNow(s))
		ok(s.keepCount(t.Context()))
		if got, err := s.Stalling(); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v; want %v", when, got, err, want)
		}
	}
	many := made(t, s, "many", 0)
	for i := range 2000 {
		ok(os.WriteFile(filepath.Join(many, strconv.Itoa(i)), nil, 0o600))
	}
	are("without sizes")
	ok(file(filepath.Join(made(t, s, "few", 15<<20), "large"), 5<<20))
	are("beside a size", "many")
	_, err := s.Snapshot(t.Context(), "many")
	ok(err)
	ok(s.Retire(t.Context(), "many"))
	are("as a copy", "many")
	made(t, s, "few", 0)
	are("without that size")
}

// Beside a volume of many files, a size holds from the next count, and so does the room that a deletion gives.
func TestSizeInALazyPool(t *testing.T) {
	s, ok := counter(t, small(t))
	s.large, s.stalling = 0, 256<<10
	kept := func(when string, want bool) {
		t.Helper()
		ok(errors.Join(commitNow(s), s.keepCount(t.Context()), commitNow(s)))
		if lazy, err := s.lazy(); err != nil || lazy != want {
			t.Fatalf("%s: lazy is %v: %v", when, lazy, err)
		}
	}
	path, many := made(t, s, "a", 5<<20), made(t, s, "many", 0)
	kept("with few files", false)
	for i := range 2000 {
		ok(os.WriteFile(filepath.Join(many, strconv.Itoa(i)), nil, 0o600))
	}
	kept("with many", true)

	s.allowance.charge(time.Now(), time.Hour) // no count for the usage alone
	loseCount(t, s, ok, path)
	kept("past the size", true)
	if err := file(filepath.Join(path, "more"), 1<<20); !errors.Is(err, unix.EDQUOT) {
		t.Errorf("a write to a full volume: %v", err)
	}

	old, err := s.Snapshot(t.Context(), "many")
	ok(err)
	ok(s.Forget(t.Context(), "many", old.ID))
	commitUntil(t, s, "lost count", s.Uncounted, true)
	entries, err := os.ReadDir(path)
	ok(err)
	for _, entry := range entries {
		ok(os.RemoveAll(filepath.Join(path, entry.Name())))
	}
	kept("emptied", true)
	ok(file(filepath.Join(path, "more"), 1<<20))

	ok(s.Remove(t.Context(), "many"))
	commitUntil(t, s, "dropped the volume", s.wouldStall, false)
	kept("without the many", false)
}

// commitUntil waits for what the kernel does in the background.
func commitUntil(t *testing.T, s *Store, what string, ask func() (bool, error), want bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
		got, err := ask()
		if err = errors.Join(err, commitNow(s)); err != nil || time.Now().After(deadline) {
			t.Fatalf("the kernel has not %s: %v", what, err)
		}
		if got == want {
			return
		}
	}
}
