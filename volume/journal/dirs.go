package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// Dir is the name of a pool's directory for journals, beside its replicated volumes.
const Dir = "journal"

// Attach adds the journals in a directory, which need not exist. It does nothing if the directory is attached.
// Only one goroutine may call Attach and [Store.Retain].
func (s *Store) Attach(dir string) error {
	if s.Attached(dir) {
		return nil
	}
	segments, spares, err := readDir(dir)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spares[dir] = spares
	s.segments = slices.SortedStableFunc(slices.Values(slices.Concat(s.segments, segments)), func(a, b *segment) int {
		return cmp.Compare(a.number, b.number)
	})
	for _, seg := range segments {
		s.last = max(s.last, seg.number)
	}
	return nil
}

// readDir returns the segments in a directory, and the paths of its other files.
func readDir(dir string) (segments []*segment, spares []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, entry := range entries {
		switch found, err := readSegment(dir, entry.Name()); {
		case err != nil:
			return nil, nil, fmt.Errorf("read the journal %s: %w", filepath.Join(dir, entry.Name()), err)
		case found != nil:
			segments = append(segments, found)
		default:
			spares = append(spares, filepath.Join(dir, entry.Name()))
		}
	}
	return segments, spares, nil
}

// Attached reports whether the store has read a directory.
func (s *Store) Attached(dir string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.spares[dir]
	return is
}

// Retain detaches all directories but some: it forgets their journals, and ends their sessions without waiting. It touches
// no disk, since a disk that is away may hang.
func (s *Store) Retain(dirs []string) {
	s.mu.Lock()
	for dir := range s.spares {
		if !slices.Contains(dirs, dir) {
			delete(s.spares, dir)
		}
	}
	s.segments = slices.DeleteFunc(slices.Clone(s.segments), func(seg *segment) bool { return !slices.Contains(dirs, seg.dir) })
	s.mu.Unlock()
	s.Interrupt(func(dir string, _ []string) bool { return !slices.Contains(dirs, dir) })
}

// Interrupt ends the sessions for which misplaced returns true, without waiting. Their primaries begin new ones.
func (s *Store) Interrupt(misplaced func(dir string, volumes []string) bool) {
	for _, open := range s.open() {
		if misplaced(open.dir, open.volumes) {
			go open.conn.Close() // TLS says goodbye, which may block
		}
	}
}

func (s *Store) open() []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.sessions))
}

// Needs reports whether a directory has a segment or a session of a volume.
func (s *Store) Needs(dir, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for open := range s.sessions {
		if open.dir == dir && slices.Contains(open.volumes, name) {
			return true
		}
	}
	return slices.ContainsFunc(s.segments, func(seg *segment) bool { return seg.dir == dir && seg.Heads[name].Snapshot != "" })
}
