package btrfs

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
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
