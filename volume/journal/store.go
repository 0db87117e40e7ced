package journal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Store has the journals that a peer has received as a mirror. Its methods may be called concurrently, and only
// [Store.Replay], [Store.Trim] and [Store.Receive] wait for the disk.
type Store struct {
	dir   string
	space Space

	mu       sync.Mutex
	segments []*segment // by number
	last     uint64     // of those numbers
	spares   []string   // paths of files to be used again
	heads    Heads      // as of the last Trim
	sessions map[*session]bool
}

// Dir is the name of a store's directory, beside the replicated volumes of the default pool.
const Dir = "journal"

const (
	// A busy session has a segment that grows and one that waits for its successor's snapshot, and needs a third.
	sparesPerSession = 2
	// maxSpare is the size of ten seconds of a busy database.
	maxSpare = 256 << 20
)

// OpenStore reads a directory, which need not exist.
func OpenStore(dir string, space Space) (*Store, error) {
	s := &Store{dir: dir, space: space, sessions: map[*session]bool{}}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	} else if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		switch found, err := readSegment(dir, entry.Name()); {
		case err != nil:
			return nil, fmt.Errorf("read the journal %s: %w", filepath.Join(dir, entry.Name()), err)
		case found != nil:
			s.segments, s.last = append(s.segments, found), found.number
		default:
			s.spares = append(s.spares, filepath.Join(dir, entry.Name()))
		}
	}
	return s, nil
}

// Unused tells whether there is neither a file nor a session.
func (s *Store) Unused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.segments)+len(s.spares)+len(s.sessions) == 0
}

// Has tells whether there may be changes of a volume after its head. heads are all that this peer has.
func (s *Store) Has(heads Heads, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for open := range s.sessions {
		if slices.Contains(open.volumes, name) { // it could still confirm one, until a replay ends it
			return true
		}
	}
	return slices.ContainsFunc(following(s.segments, heads, name), func(seg *segment) bool { return seg.changed })
}

// Replay makes the changes of a volume in a directory that has its head, and puts them on the disk. It ends the volume's
// session first. After an error the directory has a part of them.
func (s *Store) Replay(ctx context.Context, heads Heads, name, dir string) error {
	s.end(nil, name)
	tree, err := OpenTree(dir)
	if err != nil {
		return err
	}
	defer tree.Close()
	if err := s.each(ctx, heads, name, tree.Redo); err != nil {
		return err
	}
	return tree.Sync()
}

// chain returns the segments with the changes of a volume since its head.
func (s *Store) chain(heads Heads, name string) []*segment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return following(s.segments, heads, name)
}

// each calls do with the changes of a volume since its head, in their order.
func (s *Store) each(ctx context.Context, heads Heads, name string, do func(*Change) error) error {
	chain := s.chain(heads, name)
	for i, seg := range chain {
		length, err := seg.read(s.dir, func(f Frame) (bool, error) {
			if f.Kind() != KindChange {
				return true, nil
			}
			c, err := ParseChange(f.Payload())
			if err == nil && c.Volume == name {
				err = do(c)
			}
			return true, errors.Join(err, ctx.Err())
		})
		if err != nil {
			return err
		} else if i+1 < len(chain) && length != chain[i+1].Length {
			return fmt.Errorf("the journal %s is damaged: bring the last primary back and promote it, "+
				"or delete the file to go on without the writes in it", seg.path(s.dir))
		}
	}
	return nil
}

// Trim says which heads this peer has, durably, and deletes the segments that they have passed. A volume without a head
// keeps its segments unless it is gone: its disk may only be away.
func (s *Store) Trim(heads Heads, gone func(name string) bool) (err error) {
	for _, path := range s.pass(heads, gone) {
		info, unknown := os.Stat(path)
		if spare := path + spareSuffix; unknown == nil && info.Size() <= maxSpare && os.Rename(path, spare) == nil {
			s.mu.Lock()
			s.spares = append(s.spares, spare)
			s.mu.Unlock()
		} else {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	s.mu.Lock()
	kept := min(len(s.spares), sparesPerSession*len(s.sessions))
	surplus := slices.Clone(s.spares[kept:])
	s.spares = s.spares[:kept]
	s.mu.Unlock()
	for _, path := range surplus {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

const spareSuffix = ".spare"

// pass takes the segments that are not needed from the list, and returns their paths.
func (s *Store) pass(heads Heads, gone func(name string) bool) (paths []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	needed := map[*segment]bool{}
	for open := range s.sessions {
		if needed[open.segment] = true; !maps.Equal(heads, s.heads) {
			go open.confirm()
		}
	}
	s.heads = heads
	for _, seg := range s.segments {
		for name := range seg.Heads {
			if _, has := heads[name]; !gone(name) {
				needed[seg] = needed[seg] || !has || seg.ahead(heads) || slices.Contains(following(s.segments, heads, name), seg)
			}
		}
	}
	s.segments = slices.DeleteFunc(slices.Clone(s.segments), func(seg *segment) bool {
		if !needed[seg] {
			paths = append(paths, seg.path(s.dir))
		}
		return !needed[seg]
	})
	return paths
}

// begin starts the next segment of a session.
func (s *Store) begin(of *session, h header) (*writer, error) {
	s.mu.Lock()
	s.last++
	w, spare := &writer{segment: &segment{number: s.last, salt: rand.Uint32(), header: h}}, ""
	s.segments, of.segment = append(s.segments, w.segment), w.segment
	if n := len(s.spares); n > 0 {
		spare, s.spares = s.spares[n-1], s.spares[:n-1]
	}
	s.mu.Unlock()
	var err error
	if spare != "" {
		err = os.Rename(spare, w.path(s.dir))
	} else if err = os.MkdirAll(s.dir, 0o700); err == nil {
		err = durable.SyncDir(filepath.Dir(s.dir))
	}
	if err == nil {
		w.file, err = os.OpenFile(w.path(s.dir), os.O_WRONLY|os.O_CREATE, 0o600)
	}
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.segments = slices.DeleteFunc(slices.Clone(s.segments), func(seg *segment) bool { return seg == w.segment })
		return nil, err
	}
	w.out = bufio.NewWriterSize(w.file, readAhead)
	first, err := JSON(KindMark, h)
	return w, errors.Join(err, w.append(first))
}
