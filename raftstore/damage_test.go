package raftstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/raftstore/rafttest"
)

// A disk that has lost or changed some sectors of the log is found at the start, or they were not in use. It never ends the process.
func TestTornLog(t *testing.T) {
	runs := 2000
	if testing.Short() {
		runs = 40
	}
	dir := inMemory(t)
	whole := written(t, dir, 200)
	log := filepath.Join(dir, "a", "raft.db")
	content, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	seed := number("ROOKERY_SEED", 1)
	for n := range runs {
		fate := rand.New(rand.NewPCG(uint64(seed+n), 0))
		torn := append([]byte(nil), content...)
		for range 1 + fate.IntN(3) {
			at := 512 * fate.IntN(len(torn)/512)
			switch fate.IntN(3) {
			case 0:
				clear(torn[at : at+512])
			case 1:
				copy(torn[at:at+512], content[512*fate.IntN(len(torn)/512):])
			case 2:
				torn[at+fate.IntN(512)] ^= 1 << fate.IntN(8)
			}
		}
		if err := os.WriteFile(log, torn, 0o600); err != nil {
			t.Fatal(err)
		}
		inBubble(t, func(t *testing.T) {
			err := openAgain(t, dir, whole)
			var damaged *raftstore.DamagedError
			if errors.As(err, &damaged) {
				found++
			} else if err != nil {
				t.Errorf("seed %d: %v", seed+n, err)
			}
		})
		if t.Failed() {
			return
		}
	}
	t.Logf("%d of %d times the damage was in use and found", found, runs)
}

// openAgain starts a peer that was alone, and wants the state that it had.
func openAgain(t *testing.T, dir, digest string) error {
	lines := rafttest.NewLines(rand.New(rand.NewPCG(0, 0)))
	s, err := raftstore.New(raftstore.Config{Name: "a", Dir: filepath.Join(dir, "a"), Transport: lines.Transport("a")})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	select {
	case err := <-ended:
		return err
	case <-s.Started():
	}
	err = s.Sync(ctx)
	if has, revision, _ := s.Digest(0); err == nil && has != digest {
		err = fmt.Errorf("at revision %d the state is not what it was", revision)
	}
	stop()
	return errors.Join(err, <-ended)
}

// Raft's record of an entry is read by a decoder that misses no field, so damage may take the checksum with it.
func TestEveryBitOfAnEntry(t *testing.T) {
	dir := inMemory(t)
	whole := written(t, dir, 3)
	log := filepath.Join(dir, "a", "raft.db")
	content, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	length := 100 // of the record
	if testing.Short() {
		length = 1 // how many fields it has
	}
	for bit := range 8 * length {
		torn, records := bytes.Clone(content), 0
		for _, at := range regexp.MustCompile(`\x00{7}\x05(?s:.).AppendedAt`).FindAllIndex(content, -1) { // also in pages that are free
			torn[at[0]+8+bit/8] ^= 1 << (bit % 8)
			records++
		}
		if err := os.WriteFile(log, torn, 0o600); err != nil || records == 0 {
			t.Fatalf("%d records were changed: %v", records, err)
		}
		inBubble(t, func(t *testing.T) {
			if err := openAgain(t, dir, whole); err != nil && !errors.As(err, new(*raftstore.DamagedError)) {
				t.Errorf("bit %d: %v", bit, err)
			}
		})
	}
}

// written has a peer that is alone take some writes, and returns the digest of its state.
func written(t *testing.T, dir string, writes int) (whole string) {
	inBubble(t, func(t *testing.T) {
		l := rafttest.NewClusterOver(t, rafttest.NewLines(rand.New(rand.NewPCG(0, 0))), dir, nil, "a").Leader()
		for i := range writes {
			if _, err := write(l, fmt.Sprint("k", i%30), fmt.Sprintf("%*d", 1+i*i%3000, i)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second) // until it is on disk how far the log is committed
		var err error
		if whole, _, err = l.Digest(0); err != nil {
			t.Fatal(err)
		}
	})
	return whole
}
