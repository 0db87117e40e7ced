package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
)

// The head of a bbolt file, go.etcd.io/bbolt/internal/common: two meta pages,
// each with this after a page header of 16 bytes: magic, version, page size,
// flags (4 bytes each), root page and sequence, free list page, high water page,
// transaction, FNV-1a of what came before (8 bytes each), in native byte order.
const (
	boltMagic      = 0xED0CDAED
	boltPageHeader = 16
	boltMetaBytes  = 64
)

// boltHead is the newest valid meta page.
type boltHead struct {
	pageSize int64
	root     uint64 // page of the tree's root
	pages    uint64 // that are in use, or were
	txid     uint64
	valid    int // how many meta pages are
}

// checkBolt finds a log file that is cut short or torn. bbolt itself maps it to memory, and looks through it in a
// goroutine of its own: what it does not find there would kill the process. A file that is absent or empty is a new one.
// With one torn meta page bbolt goes by the other one, which may be a transaction older: that is a doubt.
func checkBolt(path string) (doubt *DamagedError, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	if info.Size() == 0 {
		return nil, nil
	}
	head, err := readBoltHead(f)
	if err != nil {
		return nil, &DamagedError{Path: path, Cause: err}
	}
	if need := int64(head.pages) * head.pageSize; info.Size() < need {
		return nil, &DamagedError{Path: path, Cause: fmt.Errorf("it is cut short: %d bytes of %d", info.Size(), need)}
	}
	tree := boltTree{boltHead: head, file: f, seen: map[uint64]bool{}}
	if err := tree.check(head.root, nil, nil); err != nil {
		return nil, &DamagedError{Path: path, Cause: err}
	}
	if head.valid < 2 {
		return &DamagedError{Path: path, Cause: errors.New("one of its two meta pages is torn")}, nil
	}
	return nil, nil
}

func readBoltHead(f io.ReaderAt) (boltHead, error) {
	var newest boltHead
	size := int64(os.Getpagesize())
	for _, page := range []int64{0, 1} {
		var meta [boltMetaBytes]byte
		if _, err := f.ReadAt(meta[:], page*size+boltPageHeader); err != nil {
			continue // the other page may do
		}
		h := fnv.New64a()
		h.Write(meta[:56]) // a hash never fails
		word := func(at int) uint64 { return binary.NativeEndian.Uint64(meta[at:]) }
		if binary.NativeEndian.Uint32(meta[:]) != boltMagic || word(56) != h.Sum64() {
			continue
		}
		size = int64(binary.NativeEndian.Uint32(meta[8:]))
		if txid := word(48); txid >= newest.txid {
			newest = boltHead{pageSize: size, root: word(16), pages: word(40), txid: txid, valid: newest.valid}
		}
		newest.valid++
	}
	if newest.pages == 0 {
		return newest, errors.New("it has no valid meta page")
	}
	return newest, nil
}
