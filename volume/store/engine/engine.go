// Package engine says in one value what the store of a pool can do beyond [volume.Snapshotter]. Packages pools and
// copies ask that value, and never a store's type.
package engine

import (
	"context"
	"io"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
)

// Engine is what the store of one pool can do. A nil field is something that it cannot.
type Engine struct {
	// Every is the default interval of snapshots, if pods are frozen for them; 0: they cost next to nothing.
	Every time.Duration
	// Walks: snapshots are hard links, and Meter looks at every file.
	Walks bool

	Meter      volume.Meter
	Finder     Finder
	Parts      Parts
	Checksums  Checksums
	Quotas     Quotas
	Space      Space
	Wear       Wear
	Withdrawer Withdrawer
	Closer     io.Closer
	syncer     syncer
}

// Finder tells in which directory a snapshot is.
type Finder interface {
	Find(name, id string) (string, error)
}

// Parts deletes what was received of snapshots that were cut off.
type Parts interface{ DropParts(name string) error }

// Checksums are those of a file system that refuses to read damaged blocks. Package btrfs has the contracts.
type Checksums interface {
	Errors() (uint64, error)
	Scrub(ctx context.Context, slow bool) (whole bool, err error)
	Amend(name, id string, mend func(dir string) error) error
}

// Quotas tell where the sizes of volumes do not hold exactly. Package btrfs has the contracts.
type Quotas interface {
	Stalling() ([]string, error)
	Uncounted() (bool, error)
}

// Space tells what is done, and can be, about a pool that is nearly full. Package btrfs has the contracts.
type Space interface {
	Rationed() bool
	ResizeErr() error
	Replaced(ctx context.Context, name, id string) (replaced, shared int64, err error)
	Added(ctx context.Context, name, id, base string) (int64, error)
}

// Wear tells which volumes write to the disk. Package btrfs has the contract.
type Wear interface {
	WrittenDaily() (map[string]int64, error)
}

// Withdrawer takes the files of a volume out of the store, and gives their room to the disk as they are deleted. Package
// btrfs has the contracts.
type Withdrawer interface {
	WithdrawnFiles(name string) string
	Withdrawn() ([]string, error)
	Withdraw(name string) error
	Isolate(name string) error
	RemoveWithdrawn(name string) error
	Slack() (int64, error)
	Reclaim(ctx context.Context) error
}

type syncer interface{ Sync() error }

// Sync has the file system count all that was written, unless it always does.
func (e Engine) Sync() error {
	if e.syncer == nil {
		return nil
	}
	return e.syncer.Sync()
}

// Of returns the engine of a store, which may be nil. A store declares it by its methods, so that one from another
// module can too.
func Of(store volume.Store) (e Engine) {
	if slow, is := store.(interface{ Every() time.Duration }); is {
		e.Every, e.Walks = slow.Every(), true
	}
	e.Meter, _ = store.(volume.Meter)
	e.Finder, _ = store.(Finder)
	e.Parts, _ = store.(Parts)
	e.Checksums, _ = store.(Checksums)
	e.Quotas, _ = store.(Quotas)
	e.Space, _ = store.(Space)
	e.Wear, _ = store.(Wear)
	e.Withdrawer, _ = store.(Withdrawer)
	e.Closer, _ = store.(io.Closer)
	e.syncer, _ = store.(syncer)
	return e
}

// Set is the engines of a peer's pools. Its methods do not block.
type Set interface {
	// Engine is that of the pool which has a volume; for "", of the default pool.
	Engine(name string) Engine
	// Engines are those of the pools that work.
	Engines() []Engine
}

// SetOf returns the engines behind a store: it is a [Set] itself, or has one pool.
func SetOf(store volume.Store) Set {
	if set, is := store.(Set); is {
		return set
	}
	return single(Of(store))
}

type single Engine

func (s single) Engine(string) Engine { return Engine(s) }
func (s single) Engines() []Engine    { return []Engine{Engine(s)} }
