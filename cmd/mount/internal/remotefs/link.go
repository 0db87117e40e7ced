package remotefs

import (
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/internal/mountwire"
)

const (
	// patience is how long calls wait for a new session: enough for a daemon to restart. handover is the same after a
	// peer has said that the volume is leaving.
	patience, handover = 8 * time.Second, 20 * time.Second
	// rest is for how long calls fail at once after that, since one system call may make several.
	rest = 2 * time.Second
)

// Refusal is a failure to dial that trying again does not cure.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// link is the way to a volume, wherever that is. It connects only when it is used.
type link struct {
	dial    func() (io.ReadWriteCloser, error)
	log     *slog.Logger
	handles atomic.Uint64
	last    atomic.Pointer[session]

	mu      sync.Mutex
	attempt *attempt // the latest
}

// attempt is a series of tries to get a session.
type attempt struct {
	until time.Time
	done  chan struct{} // is closed when the rest is set
	ended time.Time
	err   error
}

// call sends what build makes of a request for a session. One that changes files is never carried out twice: if its
// outcome is unknown, it fails with EIO.
func (l *link) call(build func(*session) *request) (*answer, syscall.Errno) {
	for range 3 {
		s := l.session()
		if s == nil {
			break
		}
		q := build(s)
		a, err := s.call(q)
		if err == nil {
			return a, a.Errno
		}
		if q.Op.kind() == mountwire.Change && !errors.Is(err, errUnsent) {
			return nil, syscall.EIO
		}
	}
	return nil, syscall.EHOSTDOWN
}

// session is nil if the volume cannot be reached in time.
func (l *link) session() *session {
	l.mu.Lock()
	a := l.attempt
	idle, s := over(a.done), l.last.Load()
	if !over(s.done) {
		l.mu.Unlock()
		return s
	}
	if idle && (a.err == nil || time.Since(a.ended) > rest) {
		l.log.Info("connecting to the volume again", "reason", s.err)
		wait := patience
		if a.err == nil && s.farewell == mountwire.Leaving {
			wait = handover
		}
		a = l.begin(wait)
	}
	l.mu.Unlock()
	select {
	case <-a.done:
	case <-time.After(time.Until(a.until)):
	}
	if next := l.last.Load(); next != s {
		return next
	}
	return nil
}

// begin starts an attempt. Called with mu, or before the link is shared.
func (l *link) begin(wait time.Duration) *attempt {
	a := &attempt{until: time.Now().Add(wait), done: make(chan struct{})}
	l.attempt = a
	go func() {
		defer close(a.done)
		for try := 0; ; try++ {
			if a.err = l.connect(); a.err == nil || errors.As(a.err, new(Refusal)) || time.Now().After(a.until) {
				break
			}
			time.Sleep(backoff.Delay(try, 50*time.Millisecond, time.Second))
		}
		if a.ended = time.Now(); a.err != nil && l.last.Load() != nil {
			l.log.Warn("the volume cannot be reached", "err", a.err)
		}
	}()
	return a
}

func (l *link) connect() error {
	conn, err := l.dial()
	if err != nil {
		return err
	}
	s := newSession(conn)
	root, err := s.call(&request{Op: opStat})
	if err != nil {
		return s.err
	}
	if root.Errno != 0 {
		return errors.Join(root.Errno, conn.Close())
	}
	s.tenure = root.Attr.Ino
	if last := l.last.Load(); last != nil {
		if s.losses = last.losses; s.tenure != last.tenure && last.farewell != mountwire.Leaving {
			s.losses++
		}
	}
	l.last.Store(s)
	return nil
}
