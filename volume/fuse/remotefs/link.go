package remotefs

import (
	"errors"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

const (
	// patience is how long calls wait for a new session: enough for a daemon to restart. handover is the same after a
	// peer has said that the volume is leaving.
	patience, handover = 8 * time.Second, 20 * time.Second
	// rest is for how long calls fail at once after that, since one system call may make several.
	rest = 2 * time.Second
	// glance is how long df waits for each further volume, after it has found one unreachable.
	glance = time.Second
	// linger is how long an unused session lasts. It ends between two heartbeats, when no frame is under way.
	linger = 10*time.Second + mountwire.Beat/2
)

// Refusal is a failure to dial that trying again does not cure.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// link is the way to a volume, wherever that is. It connects only when it is used.
type link struct {
	dial    Dial
	log     *slog.Logger
	group   *Group
	handles atomic.Uint64
	last    atomic.Pointer[session] // nil: there has been none

	mu      sync.Mutex
	attempt *attempt  // the latest, or nil
	users   int       // calls under way, and open files
	used    time.Time // when that has last changed
	retired *session  // the latest that was ended because it was unused
}

// attempt is a series of tries to get a session.
type attempt struct {
	until time.Time
	brief time.Time     // is until for a call that does not wait for the volume
	tried chan struct{} // is closed after the first try
	done  chan struct{} // is closed when the rest is set
	ended time.Time
	err   error
}

func newAttempt(wait time.Duration) *attempt {
	now := time.Now()
	return &attempt{until: now.Add(wait), brief: now.Add(glance), tried: make(chan struct{}), done: make(chan struct{})}
}

func (l *link) use(users int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.users, l.used = l.users+users, time.Now()
}

func (l *link) release(f *file) {
	if s := l.last.Load(); s != nil {
		s.release(f.handle)
	}
}

// call sends what build makes of a request for a session. One that changes files is never carried out twice: if its
// outcome is unknown, it fails with EIO. So does a nil request.
func (l *link) call(build func(*session) *request) (*answer, syscall.Errno) {
	l.use(1)
	defer l.use(-1)
	for range 3 {
		s := l.session(true)
		if s == nil {
			break
		}
		q := build(s)
		if q == nil {
			return nil, syscall.EIO
		}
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

// alsoDown tells whether a call has just failed in the group, and this volume does not answer promptly either.
// Programs such as df look at one mount point after the other, and must not wait for each.
func (l *link) alsoDown() bool {
	failed := l.group.failed.Load()
	return failed != nil && time.Since(*failed) < rest && l.session(false) == nil
}

// session is nil if the volume cannot be reached in time.
func (l *link) session(patient bool) *session {
	s, a := l.current()
	if a == nil {
		return s
	}
	done, until := a.done, a.until
	if !patient {
		done, until = a.tried, a.brief
	}
	select {
	case <-done:
	case <-time.After(time.Until(until)):
	}
	if next := l.last.Load(); next != s {
		return next
	}
	l.group.failed.Store(new(time.Now()))
	return nil
}

// current returns the latest session and, unless that lasts, the attempt to get the next.
func (l *link) current() (*session, *attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.attempt
	ended, s := before == nil || over(before.done), l.last.Load()
	if s != nil && !over(s.done) {
		return s, nil
	}
	failed := ended && before != nil && before.err != nil
	if !ended || failed && time.Since(before.ended) <= rest {
		return s, before
	}
	a := newAttempt(patience)
	if failed {
		a.brief = time.Now().Add(glance / 10)
	} else if s != l.retired {
		l.log.Info("connecting to the volume again", "reason", s.err)
		if s.farewell == mountwire.Leaving {
			a.until = time.Now().Add(handover)
		}
	}
	l.attempt = a
	go func() {
		if err := l.insist(a); err != nil {
			l.log.Warn("the volume cannot be reached", "err", err)
		}
	}()
	return s, a
}

// insist carries an attempt out.
func (l *link) insist(a *attempt) error {
	defer close(a.done)
	a.err = l.connect()
	close(a.tried)
	for try := 0; a.err != nil && !errors.As(a.err, new(Refusal)) && time.Now().Before(a.until); try++ {
		time.Sleep(backoff.Delay(try, 50*time.Millisecond, time.Second))
		a.err = l.connect()
	}
	a.ended = time.Now()
	return a.err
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
	go l.retire(s)
	return nil
}

// retire ends a session when it is unused, so that a mount at rest costs no process, timer or packet.
func (l *link) retire(s *session) {
	for wait := linger; ; wait = mountwire.Beat {
		select {
		case <-s.done:
			debug.FreeOSMemory()
			return
		case <-time.After(wait):
		}
		l.mu.Lock()
		if l.users == 0 && time.Since(l.used) >= linger && !over(s.done) {
			l.retired = s
			s.conn.Close()
			<-s.done // before the next call can choose it
		}
		l.mu.Unlock()
	}
}
