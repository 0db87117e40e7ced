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

	ok(emptied(t, s, path))
	kept("emptied", true)
	ok(file(filepath.Join(path, "more"), 1<<20))

	ok(s.Remove(t.Context(), "many"))
	for would := true; would; time.Sleep(10 * time.Millisecond) { // until the kernel has dropped it
		var err error
		would, err = s.wouldStall()
		ok(errors.Join(err, commitNow(s)))
	}
	kept("without the many", false)
}

// emptied deletes a volume's files while the kernel does not count.
func emptied(t *testing.T, s *Store, path string) error {
	old, err := s.Snapshot(t.Context(), "many")
	if err != nil {
		return err
	}
	for err = s.Forget(t.Context(), "many", old.ID); err == nil; time.Sleep(10 * time.Millisecond) {
		var lost bool
		if lost, err = s.Uncounted(); lost {
			break
		}
		err = errors.Join(err, commitNow(s))
	}
	entries, unread := os.ReadDir(path)
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(path, entry.Name())))
	}
	return errors.Join(err, unread)
}
