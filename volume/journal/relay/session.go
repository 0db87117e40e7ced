package relay

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/journal"
)

// session carries a feed's journal to a peer, from a mark on. It is never resumed.
type session struct {
	ctx context.Context
	end context.CancelCauseFunc

	// Guarded by the feed's sending.
	out   *bufio.Writer
	heads journal.Heads // of its last mark; nil: it has had none

	// Guarded by the feed's mu.
	begun, confirmed bool
	receipts         receipts
}

const (
	// sendAtOnce is four records of TLS.
	sendAtOnce = 64 << 10
	// A session that fails is begun again after a pause that doubles up to lastRetry, unless it had lasted for steady.
	lastRetry, steady = 10 * time.Second, time.Minute
)

// supply keeps a session with a peer until ctx ends.
func (f *feed) supply(ctx context.Context, name string, p *follower) {
	for failures := 0; ; failures++ {
		began := time.Now()
		err := f.converse(ctx, name, p)
		if ctx.Err() != nil {
			return
		}
		f.mu.Lock()
		p.failure = fmt.Errorf("its journal: %w", err)
		f.mu.Unlock()
		if time.Since(began) > steady {
			failures = 0
		}
		if failures == 0 || failures == 3 {
			f.cfg.Log.Info("the journal does not reach a copy, trying again", "volumes", f.volumes, "peer", name, "err", err)
		}
		if !backoff.Sleep(ctx, backoff.Delay(failures, retry, lastRetry)) {
			return
		}
	}
}

// converse has one session, and returns why that has ended.
func (f *feed) converse(ctx context.Context, name string, p *follower) error {
	s := &session{}
	s.ctx, s.end = context.WithCancelCause(ctx)
	defer s.end(nil)
	unanswered := time.AfterFunc(2*patience, func() { s.end(errStalled) })
	conn, err := f.cfg.Connect(s.ctx, name, f.volumes)
	if unanswered.Stop(); err != nil {
		return err
	}
	context.AfterFunc(s.ctx, func() { conn.Close() })
	s.out = bufio.NewWriterSize(impatient{conn, s}, sendAtOnce)
	f.setSession(p, nil, s)
	defer f.setSession(p, s, nil)
	for in := journal.NewReader(conn); s.ctx.Err() == nil; {
		switch frame, err := in.Next(); {
		case err != nil:
			s.end(fmt.Errorf("the connection has ended: %w", err))
		case frame.Kind() == journal.KindConfirm:
			f.confirmed(name, p, s, frame.Number())
		default:
			s.end(journal.Refusal(frame))
		}
	}
	return context.Cause(s.ctx)
}

// setSession replaces a peer's session. One that has ended leaves a later one alone, and does not replace it.
func (f *feed) setSession(p *follower, old, next *session) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if next != nil && next.ctx.Err() == nil || next == nil && p.session == old {
		p.session = next
		f.cfg.Changed()
	}
}

// impatient ends a session whose peer takes nothing: all writers of the volumes wait meanwhile.
type impatient struct {
	io.Writer
	session *session
}

func (w impatient) Write(data []byte) (int, error) {
	defer time.AfterFunc(patience, func() { w.session.end(errStalled) }).Stop()
	return w.Writer.Write(data)
}

// write is called with the feed's sending. After an error the session gets nothing more.
func (s *session) write(frame journal.Frame, flush bool) {
	_, err := s.out.Write(frame)
	if err == nil && flush {
		err = s.out.Flush()
	}
	if err != nil {
		s.end(err)
	}
}

// nextBarrier returns a barrier for a session, which stands for the gate's last one too. Called with sending.
func (f *feed) nextBarrier(s *session) journal.Frame {
	f.mu.Lock()
	defer f.mu.Unlock()
	return journal.Numbered(journal.KindBarrier, s.receipts.barrier(f.barrier))
}

// checkpoint has the peers sync and confirm the changes that no sync has followed. A late answer is no stall, since nobody waits.
func (f *feed) checkpoint() {
	f.sending.Lock()
	defer f.sending.Unlock()
	f.mu.Lock()
	f.checkpointDue = false
	sessions := slices.DeleteFunc(f.sessions(), func(s *session) bool { return s.receipts.since.IsZero() })
	f.mu.Unlock()
	for _, s := range sessions {
		s.write(f.nextBarrier(s), true)
	}
}

// endSessions has no answer of the peers count any more.
func (f *feed) endSessions(why error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.sessions() {
		s.end(why)
	}
}

// hold returns when the gate lets no change pass, and all before have been passed on. The caller calls release, also
// after an error.
func (f *feed) hold(ctx context.Context) (release func(), err error) {
	set := func(hold uint64) {
		f.mu.Lock()
		defer f.mu.Unlock()
		order := f.order
		order.Hold = hold
		f.give(order)
	}
	number, release := f.holds.Add(1), func() { set(0) }
	set(number)
	for silent := time.After(answerWithin); ; {
		select {
		case held := <-f.held:
			if held == number {
				return release, nil
			}
		case <-silent:
			return release, errSilent
		case <-f.ctx.Done():
			return release, fmt.Errorf("its journal has ended: %w", context.Cause(f.ctx))
		case <-ctx.Done():
			return release, ctx.Err()
		}
	}
}

// mark tells the sessions of the heads that were taken during a hold. Those that have waited for it begin.
func (f *feed) mark(heads journal.Heads) error {
	mark, err := journal.JSON(journal.KindMark, heads)
	if err != nil {
		f.endSessions(err)
		return err
	}
	f.sending.Lock()
	defer f.sending.Unlock()
	f.mu.Lock()
	sessions := f.sessions()
	f.unmarked = backlog{}
	for _, s := range sessions {
		s.begun = true
	}
	f.mu.Unlock()
	for _, s := range sessions {
		if first := s.heads == nil; !maps.Equal(s.heads, heads) { // so an idle volume writes nothing
			s.heads = heads
			if s.write(mark, !first); first {
				s.write(f.nextBarrier(s), true) // the snapshots have all before it
			}
		}
	}
	return nil
}
