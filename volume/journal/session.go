package journal

import (
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync"
	"time"
)

// session is the mirror's end of a stream of one group's journal.
type session struct {
	store   *Store
	conn    io.ReadWriteCloser
	dir     string
	volumes []string
	done    chan struct{}
	segment *segment // the last one; guarded by the store's mu

	mu      sync.Mutex // is held while a confirmation is written
	base    Heads      // of the first mark
	barrier uint64     // the last one before which all is on the disk
	synced  bool       // there has been one
}

// syncEvery is after how many bytes a segment is synced without a barrier, so that none waits for long on a slow disk.
const syncEvery = 8 << 20

// Receive writes the journal of volumes from a connection into an attached directory, until the connection ends or another
// session has one of the volumes. It calls ready when earlier sessions have ended: only then may the primary send. It closes the
// connection.
func (s *Store) Receive(conn io.ReadWriteCloser, dir string, volumes []string, ready func() error) error {
	open := &session{store: s, conn: conn, dir: dir, volumes: volumes, done: make(chan struct{})}
	s.end(open, volumes...)
	defer func() {
		conn.Close()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.sessions, open)
		close(open.done)
	}()
	if err := ready(); err != nil {
		return err
	}
	err := open.run()
	defer time.AfterFunc(time.Second, func() { conn.Close() }).Stop()
	open.mu.Lock()
	defer open.mu.Unlock()
	_, _ = conn.Write(NewFrame(KindRefusal, []byte(err.Error()))) // as a rule the connection has ended
	return err
}

// end ends the sessions that have one of some volumes, and lets next take their place unless that is nil.
func (s *Store) end(next *session, volumes ...string) {
	for {
		var before *session
		s.mu.Lock()
		for open := range s.sessions {
			if slices.ContainsFunc(volumes, func(name string) bool { return slices.Contains(open.volumes, name) }) {
				before = open
			}
		}
		if before == nil && next != nil {
			s.sessions[next] = true
		}
		s.mu.Unlock()
		if before == nil {
			return
		}
		before.conn.Close()
		<-before.done
	}
}

func (s *session) run() (err error) {
	var w *writer
	defer func() {
		if w != nil {
			err = errors.Join(err, w.out.Flush(), w.file.Close())
		}
	}()
	in, barrier, asked, unsynced, unchecked := NewReader(s.conn), uint64(0), false, 0, int64(0)
	for err == nil {
		var f Frame
		switch f, err = in.Next(); {
		case err != nil:
			return err
		case f.Kind() == KindMark:
			w, err = s.mark(w, f)
		case w == nil || f.Kind() != KindBarrier && f.Kind() != KindChange:
			return Refusal(f)
		case f.Kind() == KindBarrier:
			barrier, asked = f.Number(), true
		default:
			err = s.change(w, f)
		}
		if unsynced += len(f); err == nil && unsynced >= syncEvery {
			unsynced, err = 0, w.sync()
		}
		if unchecked += ReplayCost(f); err == nil && unchecked >= checkEvery {
			unchecked, err = 0, s.store.Admits(s.dir, s.volumes)
		}
		switch {
		case err != nil || in.More(): // barriers that have come together share a sync
		case asked:
			asked, err = false, s.commit(w, barrier)
		default:
			err = w.out.Flush()
		}
	}
	return err
}

// mark ends a segment, unless w is nil, and begins the next.
func (s *session) mark(w *writer, f Frame) (*writer, error) {
	var h header
	lacks := func(name string) bool { return h.Heads[name].Snapshot == "" }
	if err := json.Unmarshal(f.Payload(), &h.Heads); err != nil {
		return w, err
	} else if len(h.Heads) != len(s.volumes) || slices.ContainsFunc(s.volumes, lacks) {
		return w, errors.New("a mark of the journal is not of its volumes")
	}
	if w == nil {
		s.mu.Lock()
		s.base = h.Heads
		s.mu.Unlock()
	} else if err := errors.Join(w.sync(), w.file.Close()); err != nil {
		return nil, err
	} else {
		h.Previous, h.Length = w.number, w.length
	}
	return s.store.begin(s, h)
}

func (s *session) change(w *writer, f Frame) error {
	if !w.changed { // only this goroutine writes it
		s.store.mu.Lock()
		w.changed = true
		s.store.mu.Unlock()
	}
	w.cost.Add(ReplayCost(f))
	return w.append(f)
}

func (s *session) commit(w *writer, barrier uint64) error {
	if err := w.sync(); err != nil {
		return err
	}
	s.mu.Lock()
	s.barrier, s.synced = barrier, true
	s.mu.Unlock()
	s.confirm()
	return nil
}

// confirm tells the primary how far the journal is on the disk, if this peer has the snapshots that it follows.
func (s *session) confirm() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store.mu.Lock()
	heads := s.store.heads
	s.store.mu.Unlock()
	for name, base := range s.base {
		if head := heads[name]; head.Epoch != base.Epoch || head.Snapshot < base.Snapshot {
			return
		}
	}
	if !s.synced {
		return
	}
	if _, err := s.conn.Write(Numbered(KindConfirm, s.barrier)); err != nil {
		s.conn.Close() // run ends with that
	}
}
