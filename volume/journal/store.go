package journal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Store has the journals that a peer has received as a mirror, in one directory for each pool. Its methods may be called
// concurrently, and only [Store.Attach], [Store.Replay], [Store.Sweep] and [Store.Receive] wait for a disk.
type Store struct {
	space Space

	mu       sync.Mutex
	segments []*segment          // by number
	passed   []*segment          // whose files are still there
	last     uint64              // of those numbers
	spares   map[string][]string // paths of files to be used again; each attached directory has an entry
	heads    Heads               // as of the last Trim
	sessions map[*session]bool
}

const (
	// A busy session has a segment that grows and one that waits for its successor's snapshot, and needs a third.
	sparesPerSession = 2
	// maxSpare is the size of ten seconds of a busy database.
	maxSpare = 256 << 20
)

// NewStore returns a store without a directory.
func NewStore(space Space) *Store {
	return &Store{space: space, spares: map[string][]string{}, sessions: map[*session]bool{}}
}

// Unused tells whether there is neither a file nor a session.
func (s *Store) Unused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, spares := range s.spares {
		if len(spares) > 0 {
			return false
		}
	}
	return len(s.segments)+len(s.passed)+len(s.sessions) == 0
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
		length, err := seg.read(func(f Frame) (bool, error) {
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
				"or delete the file to go on without the writes in it", seg.path())
		}
	}
	return nil
}

// Sweep deletes the files of the segments that [Store.Trim] has passed, or keeps them to be used again.
func (s *Store) Sweep() (err error) {
	s.mu.Lock()
	passed := s.passed
	s.passed = nil
	s.mu.Unlock()
	for _, seg := range passed {
		path := seg.path()
		if !s.Attached(seg.dir) {
			continue // it is read again when its disk is back
		} else if info, unknown := os.Stat(path); unknown == nil && info.Size() <= maxSpare && os.Rename(path, path+spareSuffix) == nil {
			s.addSpare(seg.dir, path+spareSuffix)
		} else {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	for _, path := range s.surplus() {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

func (s *Store) addSpare(dir, path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if spares, attached := s.spares[dir]; attached {
		s.spares[dir] = append(spares, path)
	}
}

// surplus takes the spare files that no session will need from the lists, and returns their paths.
func (s *Store) surplus() (paths []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := map[string]int{}
	for open := range s.sessions {
		wanted[open.dir] += sparesPerSession
	}
	for dir, spares := range s.spares {
		kept := min(len(spares), wanted[dir])
		paths, s.spares[dir] = append(paths, spares[kept:]...), spares[:kept]
	}
	return paths
}

const spareSuffix = ".spare"

// Trim says which heads this peer has, durably, and leaves the segments that they have passed to [Store.Sweep]. A volume without
// a head keeps its segments unless it is gone: its disk may only be away.
func (s *Store) Trim(heads Heads, gone func(name string) bool) {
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
			s.passed = append(s.passed, seg)
		}
		return !needed[seg]
	})
}

// begin starts the next segment of a session.
func (s *Store) begin(of *session, h header) (*writer, error) {
	if _, err := s.space.Journal(of.dir); err != nil { // no directory may be made in the place of a missing disk
		return nil, err
	}
	s.mu.Lock()
	s.last++
	w, spare := &writer{segment: &segment{dir: of.dir, number: s.last, salt: rand.Uint32(), header: h}}, ""
	spares, attached := s.spares[w.dir]
	if !attached {
		s.mu.Unlock()
		return nil, fmt.Errorf("the disk with %s is away", w.dir)
	}
	s.segments, of.segment = append(s.segments, w.segment), w.segment
	if n := len(spares); n > 0 {
		spare, s.spares[w.dir] = spares[n-1], spares[:n-1]
	}
	s.mu.Unlock()
	var err error
	if spare != "" {
		err = os.Rename(spare, w.path())
	} else if err = os.MkdirAll(w.dir, 0o700); err == nil {
		err = durable.SyncDir(filepath.Dir(w.dir))
	}
	if err == nil {
		w.file, err = os.OpenFile(w.path(), os.O_WRONLY|os.O_CREATE, 0o600)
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
