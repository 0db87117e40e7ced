package gate

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/rundigitalplatform/rookery/volume/journal"
)

// Volume is one that is served. Its methods may be called concurrently.
type Volume struct {
	// Tree has its files. It is for reading, and until the volume is unmounted.
	Tree journal.Tree

	gate     *Gate
	name, at string
	unmount  func() error

	changing sync.Mutex    // is held for each change, and for a hold
	changes  atomic.Uint64 // counts them

	// Guarded by the gate's mu.
	feed   *feed         // nil: changes are not recorded
	alone  bool          // syncs do not wait while there is no feed
	closed bool          // it is written with changing too
	safe   uint64        // of changes: so many have been acknowledged
	news   chan struct{} // is closed and replaced when a sync may have to wait no longer
}

func newVolume(g *Gate, name string, tree journal.Tree, at string) *Volume {
	v := &Volume{gate: g, name: name, at: at, Tree: tree, news: make(chan struct{})}
	v.changes.Store(1) // the files may have what no mirror has
	return v
}

// ErrClosed is the error of a volume that is not served any more.
const ErrClosed = syscall.ENOTCONN

// Maker is [journal.Tree.Make], and records the change.
type Maker func(c *journal.Change, file int) error

// Change calls do while no other change is made, so the paths that it finds stay true.
func (v *Volume) Change(do func(Maker) error) error {
	v.changing.Lock()
	defer v.changing.Unlock()
	if v.closed {
		return ErrClosed
	}
	return do(v.make)
}

func (v *Volume) make(c *journal.Change, file int) error {
	c.Volume = v.name
	err := v.Tree.Make(c, file)
	uncertain := errors.Is(err, journal.ErrUncertain)
	if c.Path == "" || err != nil && !uncertain {
		return err
	}
	v.gate.mu.Lock()
	f := v.feed
	v.gate.mu.Unlock()
	if f != nil && (uncertain || v.Tree.Record(c, file, f.record) != nil) {
		f.abort() // the next feed begins with a snapshot
	}
	v.changes.Add(1)
	return err
}

// Close ends a volume whose mount is gone.
func (v *Volume) Close() error {
	v.gate.mounting.Lock()
	defer v.gate.mounting.Unlock()
	if v.gate.volume(v.name) != v {
		return nil
	}
	return v.gate.remove(v, nil)
}

// shut has all changes and syncs fail.
func (v *Volume) shut() {
	v.changing.Lock()
	defer v.changing.Unlock()
	v.gate.mu.Lock()
	defer v.gate.mu.Unlock()
	if v.closed = true; v.feed != nil {
		v.feed.forsake()
	}
	v.announce()
}

// announce wakes the syncs. Called with the gate's mu.
func (v *Volume) announce() {
	close(v.news)
	v.news = make(chan struct{})
}

// Sync is the wait for the changes that were made before it.
type Sync struct {
	v       *Volume
	changes uint64
	feed    *feed // in which it has a barrier
	barrier uint64
}

// Sync sends the changes so far on their way. The caller syncs its file meanwhile, and then waits.
func (v *Volume) Sync() *Sync {
	s := &Sync{v: v, changes: v.changes.Load()}
	_, _ = s.poll() // Wait finds the same
	return s
}

// Wait returns when the changes may be acknowledged, or with EINTR when interrupt is closed. Then it may be called again.
func (s *Sync) Wait(interrupt <-chan struct{}) error {
	for {
		news, err := s.poll()
		if news == nil {
			return err
		}
		select {
		case <-news:
		case <-interrupt:
			return syscall.EINTR
		}
	}
}

// poll returns what to wait for; nil: the wait is over.
func (s *Sync) poll() (news <-chan struct{}, err error) {
	v := s.v
	v.gate.mu.Lock()
	f := v.feed
	switch {
	case v.safe >= s.changes:
	case v.closed:
		err = ErrClosed
	case f == nil && v.alone, s.feed != nil && s.feed.acknowledged >= s.barrier:
		v.safe = s.changes
	default:
		news = v.news
	}
	v.gate.mu.Unlock()
	if news != nil && f != nil && f != s.feed {
		s.feed, s.barrier = f, f.barrier()
	}
	return news, err
}
