// Package crashes keeps the last lines of the containers that crashed on this peer, also after their pods are gone:
// a bounded number, in memory and in a file each. It writes only after a crash, and seldom in a loop of them.
// Package node notices crashes, package peer passes them on, package admin/adminapi asks.
package crashes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/google/renameio/v2"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// Store has the crashes of one peer. Its methods may be called concurrently.
type Store struct {
	dir  string
	log  *slog.Logger
	wake chan struct{}

	mu      sync.Mutex
	records []record // oldest first; replaced, never changed
	unsaved bool
	news    bool // among the unsaved is the first crash of a source
	failure error
}

// Open reads what a former daemon left in dir, which need not exist. What cannot be read is logged and left out:
// no peer stays down for it.
func Open(dir string, log *slog.Logger) *Store {
	s := &Store{dir: dir, log: log, wake: make(chan struct{}, 1)}
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("earlier crashes cannot be read", "err", err)
	}
	for _, f := range files {
		if filepath.Ext(f.Name()) != ".json" {
			continue // of a write that was cut off
		}
		var r record
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err == nil {
			err = json.Unmarshal(data, &r)
		}
		if err != nil || r.file() != f.Name() {
			log.Warn("the record of a crash is damaged, and is left out", "file", filepath.Join(dir, f.Name()), "err", err)
			continue
		}
		s.records = append(s.records, r)
	}
	slices.SortFunc(s.records, func(a, b record) int { return a.Seq - b.Seq })
	return s
}

func (r record) file() string { return fmt.Sprintf("%d-%s.json", r.Seq, r.ID) }

// Add notes a crash unless it is known, and gives it its Count. It does not wait for the disk.
func (s *Store) Add(c adminapi.Crash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.records, func(r record) bool { return r.ID == c.ID }) {
		return
	}
	s.records = keep(s.records, c)
	s.unsaved, s.news = true, s.news || s.records[len(s.records)-1].Count == 1
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// List returns the crashes that q selects, the newest first.
func (s *Store) List(q adminapi.CrashQuery) []adminapi.Crash {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := []adminapi.Crash{}
	for _, r := range slices.Backward(s.records) {
		if !q.Logs {
			r.Log = ""
		}
		if q.Matches(r.Crash) {
			out = append(out, r.Crash)
		}
	}
	return out
}

// Err is why the last write failed; nil: it did not.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// Run writes crashes down until ctx ends, and then those that still wait.
func (s *Store) Run(ctx context.Context) error {
	var p pace
	for {
		var due <-chan time.Time
		s.mu.Lock()
		if s.unsaved {
			due = time.After(time.Until(p.due(s.news)))
		}
		s.mu.Unlock()
		select {
		case <-s.wake:
		case <-due:
			s.save()
			p.wrote(time.Now())
		case <-ctx.Done():
			s.save()
			return nil
		}
	}
}

func (s *Store) save() {
	s.mu.Lock()
	records, unsaved := s.records, s.unsaved
	s.unsaved, s.news = false, false
	s.mu.Unlock()
	if !unsaved {
		return
	}
	err := write(s.dir, records)
	if err != nil {
		s.log.Warn("crashes are not written down, and would be lost with a restart", "err", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure, s.unsaved = err, s.unsaved || err != nil
}

// write makes dir have the files of these records and no others. A record's file never changes.
func write(dir string, records []record) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	wanted := map[string]record{}
	for _, r := range records {
		wanted[r.file()] = r
	}
	var errs []error
	for _, f := range files { // first, for a disk that is full
		if _, ok := wanted[f.Name()]; !ok {
			errs = append(errs, os.Remove(filepath.Join(dir, f.Name())))
		}
		delete(wanted, f.Name())
	}
	for name, r := range wanted {
		data, err := json.Marshal(r)
		if err == nil {
			err = renameio.WriteFile(filepath.Join(dir, name), data, 0o600, renameio.WithTempDir(dir))
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}
