package copies

import (
	"context"
	"io"
	"sync"
	"time"
)

const (
	// stride is how much of a transfer goes at once. What a pod writes and waits for waits for so much at most.
	stride = 1 << 20
	// prompt is how much goes without a pause: what changes within some seconds is to be safe soon.
	prompt = 8 << 20
	// longestPause is well below [patience], after which a transfer that does nothing is cut off.
	longestPause = patience / 3
)

// line is what the transfers of this peer share. They leave half of it, and of the disks at both of its ends, to the pods.
type line struct {
	limit int64 // bytes a second for all transfers together; 0: none

	mu        sync.Mutex
	transfers int       // that are on their way
	free      time.Time // when the limit has room for the next bytes
}

// pause is how long a transfer waits after sending bytes, which took some time, and were its first or not. Transfers are at work
// for half of the time, all together, and within the limit.
func (l *line) pause(now time.Time, bytes int, took time.Duration, first bool) (pause time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !first {
		pause = time.Duration(2*l.transfers-1) * took
	}
	if l.limit > 0 && bytes > 0 {
		if began := now.Add(-took); l.free.Before(began) {
			l.free = began
		}
		l.free = l.free.Add(time.Duration(float64(bytes) / float64(l.limit) * float64(time.Second)))
		pause = max(pause, l.free.Sub(now))
	}
	return min(pause, longestPause)
}

// join is called by each transfer, which calls leave when it ends.
func (l *line) join() (leave func()) {
	add := func(n int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.transfers += n
	}
	add(1)
	return func() { add(-1) }
}

// paced is what a transfer reads, with pauses unless it is urgent.
type paced struct {
	io.Reader
	ctx   context.Context
	line  *line
	t     *transfer
	local bool      // nothing of it is sent
	began time.Time // of the stride
	bytes int       // of the stride
	total int
}

func (p *paced) Read(b []byte) (int, error) {
	n, err := p.Reader.Read(b)
	p.pass(n)
	return n, err
}

// pass is called after so many bytes.
func (p *paced) pass(n int) {
	p.bytes += n
	p.total += n
	if p.bytes < stride {
		return
	}
	now := time.Now()
	if !p.t.urgent.Load() {
		sent := p.bytes
		if p.local {
			sent = 0
		}
		select {
		case <-p.ctx.Done():
		case <-time.After(p.line.pause(now, sent, now.Sub(p.began), p.total <= prompt)):
		}
	}
	p.bytes, p.began = 0, time.Now()
}

// turns has an element for each snapshot or transfer that is at work.
type turns chan struct{}

// take waits for a turn, which lasts until done is called, or for limit.
func (t turns) take(ctx context.Context, limit time.Duration) (done func(), err error) {
	select {
	case t <- struct{}{}:
		next := sync.OnceFunc(func() { <-t })
		timer := time.AfterFunc(limit, next)
		return func() { timer.Stop(); next() }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
