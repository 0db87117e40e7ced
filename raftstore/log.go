package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// logDB is the file of the log, Raft's term and vote, and our marks. Unlike the database in it, it can be written anew while
// it is in use.
type logDB struct {
	path string

	mu sync.RWMutex // held for writing while there is no database
	db *raftboltdb.BoltStore
}

var (
	_ raft.LogStore    = (*logDB)(nil)
	_ raft.StableStore = (*logDB)(nil)
)

// rewrite leaves out what was deleted: bbolt only reuses its place at some time. Whoever reads or writes meanwhile waits.
func (l *logDB) rewrite() (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fresh := l.path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("write the log anew: %w", err)
	}
	if err := l.db.Close(); err != nil {
		return fmt.Errorf("write the log anew: %w", err)
	}
	err = copyBolt(fresh, l.path)
	if err == nil {
		err = durable.Rename(fresh, l.path)
	}
	if err != nil {
		err = fmt.Errorf("write the log anew: %w", errors.Join(err, os.RemoveAll(fresh)))
	}
	db, reopened := openBolt(l.path)
	if reopened == nil {
		l.db = db
	}
	return errors.Join(err, reopened)
}

func copyBolt(to, from string) (err error) {
	src, err := bbolt.Open(from, 0o600, &bbolt.Options{ReadOnly: true, Timeout: lockWait})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	dst, err := bbolt.Open(to, 0o600, &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, NoSync: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	if err := bbolt.Compact(dst, src, 1<<20); err != nil {
		return err
	}
	return dst.Sync()
}

// Close closes the file.
func (l *logDB) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.db.Close()
}

// FirstIndex implements [raft.LogStore].
func (l *logDB) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.FirstIndex()
}

// LastIndex implements [raft.LogStore].
func (l *logDB) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.LastIndex()
}

// GetLog implements [raft.LogStore]. What the disk has changed is an error, and so never gets to another peer.
func (l *logDB) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	*log = raft.Log{} // the decoder leaves the fields alone that it does not find
	if err := l.db.GetLog(index, log); err != nil {
		return err
	}
	return whole(index, log)
}

// StoreLog implements [raft.LogStore].
func (l *logDB) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements [raft.LogStore].
func (l *logDB) StoreLogs(logs []*raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.StoreLogs(summed(logs))
}

// DeleteRange implements [raft.LogStore].
func (l *logDB) DeleteRange(first, last uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.DeleteRange(first, last)
}

// Set implements [raft.StableStore]. The value must be a text.
func (l *logDB) Set(key, value []byte) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.Set(key, sealed(key, value, textMark))
}

// textMark is in no text.
var textMark = []byte{0}

// Get implements [raft.StableStore].
func (l *logDB) Get(key []byte) ([]byte, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	value, err := l.db.Get(key)
	if at := len(value) - sumBytes - len(textMark); err != nil || at < 0 || value[at] != textMark[0] {
		return value, err
	}
	return unsealed(key, value, len(textMark))
}

// SetUint64 implements [raft.StableStore].
func (l *logDB) SetUint64(key []byte, value uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.Set(key, sealed(key, binary.BigEndian.AppendUint64(nil, value), nil))
}

// GetUint64 implements [raft.StableStore].
func (l *logDB) GetUint64(key []byte) (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	value, err := l.db.Get(key)
	if err == nil && len(value) == 8+sumBytes {
		value, err = unsealed(key, value, 0)
	}
	if err == nil && len(value) != 8 {
		err = errMalformed
	}
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
