package btrfs

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// The files go in another order than they came, so no chunk becomes empty by itself. The last chunks have extents that
// fit into none of their holes.
func TestAWithdrawnVolumeGivesItsRoomBack(t *testing.T) {
	cfg := small(t)
	cfg.Dir, cfg.Step, cfg.Reserve = disk(t, 8*gib), 0, 200*mib
	s, err := Open(cfg)
	check(t, err)
	defer func() { check(t, s.Close(), unmount(s.top)) }()
	if s.elastic == nil {
		t.Skip("this kernel has no setting for the size of chunks")
	}
	const files, size = 120, 32 * mib
	path := made(t, s, "a", 0)
	for n := range files {
		check(t, allocate(path, fmt.Sprint(n), size))
	}
	for n := range 8 {
		check(t, allocate(path, fmt.Sprint("large", n), 200*mib))
	}
	_, err = s.Snapshot(t.Context(), "a")
	check(t, err, s.Withdraw("a"), s.Isolate("a"))
	if names, err := s.List(); len(names) > 0 || err != nil {
		t.Fatalf("the store has %v, %v", names, err)
	}
	slack, err := s.Slack()
	before, unknown := allocatedTo(filepath.Join(cfg.Dir, "pool.img"))
	check(t, err, unknown)
	for gone, n := range rand.New(rand.NewPCG(1, 2)).Perm(files) {
		if check(t, os.Remove(filepath.Join(s.WithdrawnFiles("a"), fmt.Sprint(n)))); gone%20 != 19 {
			continue
		}
		check(t, s.Reclaim(t.Context()))
		has, err := allocatedTo(filepath.Join(cfg.Dir, "pool.img"))
		left := int64(files-gone-1) * size
		if err != nil || has-left > before-files*size+slack+(looseChunks-stuckChunks)*smallChunk {
			t.Errorf("the image takes %d MiB for %d MiB of files, %v", has/mib, left/mib, err)
		}
	}
	check(t, s.RemoveWithdrawn("a"))
	if names, err := s.Withdrawn(); len(names) > 0 || err != nil {
		t.Errorf("%v is left, %v", names, err)
	}
}

// Each chunk has one file, and a hole that is too small for any of its extents.
func TestRoomBetweenLargeFilesIsGivenBack(t *testing.T) {
	cfg := small(t)
	cfg.Dir, cfg.Step, cfg.Reserve = disk(t, 4*gib), 0, 200*mib
	s, err := Open(cfg)
	check(t, err)
	defer func() { check(t, s.Close(), unmount(s.top)) }()
	if s.elastic == nil {
		t.Skip("this kernel has no setting for the size of chunks")
	}
	const files, size = 9, 150*mib + 7
	path, data := made(t, s, "a", 0), make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	for n := range files {
		check(t, allocate(path, fmt.Sprint(n), size))
	}
	for n := range files {
		f, err := os.OpenFile(filepath.Join(path, fmt.Sprint(n)), os.O_WRONLY, 0)
		check(t, err)
		_, err = f.Write(data)
		check(t, err, f.Close(), os.Chtimes(f.Name(), time.Time{}, time.Unix(1e9, 0)))
	}
	check(t, s.Withdraw("a"), s.Isolate("a"), s.elastic.atTop(func(top *os.File) error {
		before, unread := chunksOf(top)
		err := s.Reclaim(t.Context())
		after, unknown := chunksOf(top)
		if t.Logf("from %d to %d MiB", before.end/mib, after.end/mib); after.end > files*size+(looseChunks+1)*smallChunk {
			t.Error("the holes are not closed")
		}
		return errors.Join(unread, err, unknown)
	}))
	for n := range files {
		file := filepath.Join(s.WithdrawnFiles("a"), fmt.Sprint(n))
		got, unread := os.ReadFile(file)
		info, err := os.Stat(file)
		if check(t, unread, err); !bytes.Equal(got, data) || info.ModTime().Unix() != 1e9 {
			t.Errorf("file %d has changed", n)
		}
	}
}
