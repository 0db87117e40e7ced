package btrfs

import (
	"path/filepath"
	"sync"
)

// staging keeps the writable subvolume in which a volume's last stream was applied. The next difference goes on in it,
// which saves the commit that a new one takes. It shares all its blocks with its snapshot, and goes when that does.
//
// Only this process knows that the two are equal. The name ends in [half], so every version deletes it at its start.
type staging struct {
	mu    sync.Mutex
	byDir map[string]staged // by the directory of the volume
}

// staged is the path of a subvolume, and of the snapshot that it equals.
type staged struct{ path, snapshot string }

func (s *staging) put(st staged) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byDir == nil {
		s.byDir = map[string]staged{}
	}
	s.byDir[filepath.Dir(st.path)] = st
}

// take hands a volume's subvolume over to the caller, if it equals the snapshot with an ID; "": any. It returns the
// zero value if there is none.
func (s *staging) take(dir, id string) staged {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.byDir[dir]
	if id != "" && filepath.Base(st.snapshot) != id {
		return staged{}
	}
	delete(s.byDir, dir)
	return st
}

// drop deletes what take returns.
func (s *staging) drop(dir, id string) error { return s.take(dir, id).delete() }

func (st staged) delete() error {
	if st.path == "" {
		return nil
	}
	return deleteSubvolume(st.path)
}

// intact is whether the two are still equal: the snapshot was not replaced, and nobody has written to the subvolume.
func (st staged) intact() bool {
	if at(st.path, flush) != nil {
		return false
	}
	now, err := subvolume(st.path)
	then, missing := subvolume(st.snapshot)
	return err == nil && missing == nil && then.parent == now.uuid && max(now.changed, now.touched) <= then.made
}
