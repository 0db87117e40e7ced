package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

const (
	// logFile is the log and Raft's term and vote.
	logFile = "raft.db"
	// keepSnapshots: one, and the one before while it is replaced.
	keepSnapshots = 2
	// logCache is how many of the newest entries followers get without reading the disk.
	logCache = 128
	// lockWait: another process that is about to end gets this long to let go.
	lockWait = 3 * time.Second
)

// commitKey is where the newest index known to be committed is remembered, so
// that a peer which starts alone has the state it had.
var commitKey = []byte("RookeryCommit")

// currentTermKey is Raft's own.
var currentTermKey = []byte("CurrentTerm")

// files is what the store has on disk.
type files struct {
	dir   string
	db    *logDB
	logs  raft.LogStore
	snaps snapshots
	// doubt is damage with which the files can be used, but may lack what was written last; nil: none.
	doubt *DamagedError
	loaded
}

func openFiles(cfg *Config) (*files, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create store directory: %w", err)
	}
	path := filepath.Join(cfg.Dir, logFile)
	doubt, err := checkBolt(path)
	if err != nil {
		return nil, err
	}
	bolt, err := openBolt(path)
	if err != nil {
		return nil, err
	}
	db := &logDB{path: path, db: bolt}
	var logs raft.LogStore = db
	if cfg.Read == nil { // else memory is dearer than the disk
		if logs, err = raft.NewLogCache(logCache, db); err != nil {
			return nil, errors.Join(err, db.Close())
		}
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(cfg.Dir, keepSnapshots, &raftLogger{log: cfg.Logger})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshots: %w", err), db.Close())
	}
	return &files{dir: cfg.Dir, db: db, logs: oneEpoch{logs}, snaps: snapshots{snaps, filepath.Join(cfg.Dir, snapshotsDir)}, doubt: doubt}, nil
}

func openBolt(path string) (db *raftboltdb.BoltStore, err error) {
	defer guard(path, &err)()
	db, err = raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout: lockWait,
			// The free list is found again at a start; to write it with each
			// entry would double what an SD card takes.
			NoFreelistSync: true,
			FreelistType:   bbolt.FreelistMapType,
		},
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("open %s: another rookery uses this directory; stop it first", path)
	}
	if errors.Is(err, bolterrors.ErrInvalid) || errors.Is(err, bolterrors.ErrChecksum) || errors.Is(err, bolterrors.ErrVersionMismatch) {
		return nil, &DamagedError{Path: path, Cause: err}
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return db, nil
}

// guard turns the panics and memory faults by which bbolt answers a damaged
// file into a DamagedError. Use: defer guard(path, &err)().
func guard(path string, err *error) func() {
	old := debug.SetPanicOnFault(true)
	return func() {
		debug.SetPanicOnFault(old)
		if p := recover(); p != nil {
			*err = &DamagedError{Path: path, Cause: fmt.Errorf("%v", p)}
		}
	}
}

func (f *files) close() error {
	if err := f.db.Close(); err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	return nil
}
