package remotefs

import (
	"bufio"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

const (
	// silence is after how long without a byte a peer counts as lost.
	silence = 5 * mountwire.Beat
	// reuse is for how long an answer also serves the calls that follow it, as fstat and read follow open.
	reuse = 250 * time.Millisecond
)

// errUnsent is that a request was certainly not carried out.
var errUnsent = errors.New("the session has ended")

// session is one connection. Its requests are pipelined.
type session struct {
	tenure uint64 // the inode number of the root
	losses int    // how often writes may have been lost before it began

	conn    io.ReadWriteCloser
	codec   *codec
	sending sync.Mutex
	pending chan *answer
	changes atomic.Uint64 // requests so far that change files or take locks

	mu     sync.Mutex
	closed []uint64 // handles, for the next request

	done     chan struct{} // is closed when the next two are set
	err      error
	farewell byte // the kind of the frame that ended it; 0: it broke
}

// answer is a reply, and when it was asked for.
type answer struct {
	reply
	asked
	ready chan struct{}
}

type asked struct {
	session *session
	at      time.Time
	changes uint64
}

// fresh tells whether asking again is needless.
func (a asked) fresh() bool {
	return time.Since(a.at) < reuse && a.changes == a.session.changes.Load() && !over(a.session.done)
}

func over(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func newSession(conn io.ReadWriteCloser) *session {
	s := &session{conn: conn, codec: newCodec(), pending: make(chan *answer, 64), done: make(chan struct{})}
	go func() {
		s.err = s.receive()
		close(s.done)
		conn.Close()
		s.sending.Lock()
		defer s.sending.Unlock()
		s.codec = nil // nodes remember the session, and must not keep its buffers
	}()
	go func() {
		for err := error(nil); err == nil; _, err = s.call(&request{Op: opPing}) {
			time.Sleep(mountwire.Beat)
		}
	}()
	return s
}

// Read ends a connection that is silent.
func (s *session) Read(p []byte) (int, error) {
	timer := time.AfterFunc(silence, func() { s.conn.Close() })
	n, err := s.conn.Read(p)
	if !timer.Stop() {
		err = errors.New("the volume's peer does not answer")
	}
	return n, err
}

func (s *session) receive() (err error) {
	var frame mountwire.Frame
	for in := bufio.NewReader(s); ; {
		if frame, err = mountwire.Read(frame, in); err != nil {
			return err
		}
		switch frame.Kind() {
		case mountwire.Ended, mountwire.Leaving:
			s.farewell = frame.Kind()
			return errors.New(string(frame.Payload()))
		case mountwire.Reply:
			if len(s.pending) == 0 {
				return errors.New("the peer has answered what was not asked")
			}
			a := <-s.pending
			data, err := s.codec.decode(frame, &a.reply)
			if err != nil {
				return err
			}
			a.data = append(a.data, data...)
			close(a.ready)
		}
	}
}

// call fails only when the session has ended. A read puts its data into that of the request.
func (s *session) call(q *request) (*answer, error) {
	a := &answer{asked: asked{session: s}, ready: make(chan struct{})}
	if !s.send(q, a) {
		return nil, errUnsent
	}
	select {
	case <-a.ready:
	case <-s.done:
	}
	switch {
	case over(a.ready):
		return a, nil
	case s.farewell != 0:
		return nil, errUnsent
	}
	return nil, s.err
}

func (s *session) send(q *request, a *answer) bool {
	s.sending.Lock()
	defer s.sending.Unlock()
	if over(s.done) {
		return false
	}
	if q.Op.kind() == mountwire.Change || q.Op == opLock {
		s.changes.Add(1)
	} else {
		a.data = q.data
	}
	a.at, a.changes = time.Now(), s.changes.Load()
	s.mu.Lock()
	q.Closed, s.closed = s.closed, nil
	s.mu.Unlock()
	select {
	case s.pending <- a:
	case <-s.done:
		return false
	}
	if s.codec.send(s.conn, q.Op.kind(), q, q.data) != nil {
		s.conn.Close() // receive reports it
	}
	return true
}

// release closes a handle with the next request.
func (s *session) release(handle uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = append(s.closed, handle)
}
