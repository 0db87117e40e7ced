package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

const (
	// look is how often a session asks whether it is in the way. That much is added to a move.
	look = 200 * time.Millisecond
	// grace is how long the last request of a session and its reply may take.
	grace = 3 * time.Second
	// stuck bounds a request, which may be the fsync of a large file, and the silence of a client.
	stuck = time.Minute
)

// session passes requests to the file server one at a time, and whole: a slow client holds up nobody else.
type session struct {
	conn   net.Conn
	in     io.Reader // of conn
	gate   *gate
	volume string

	grant grant
	busy  chan struct{} // is full while the file server has a request
	reply mountwire.Frame
}

// run returns why the session has ended, when all is released and closed. nil: the client has left.
func (s *session) run(ctx context.Context, open func(context.Context, *grant) error) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	context.AfterFunc(ctx, func() { time.AfterFunc(grace, func() { s.conn.Close() }) })
	s.busy = make(chan struct{}, 1)
	var work sync.WaitGroup
	requests := make(chan mountwire.Frame)
	work.Go(func() { end(s.receive(ctx, requests)) })
	work.Go(func() {
		for backoff.Sleep(ctx, mountwire.Beat) {
			if _, err := s.conn.Write(mountwire.Make(nil, mountwire.Alive)); err != nil {
				end(err)
			}
		}
	})
	if err := open(ctx, &s.grant); err != nil {
		end(err)
	}
	work.Go(func() {
		if err := s.relay(ctx, end, requests); err != nil {
			end(err)
			s.conn.Close()
		}
	})
	for backoff.Sleep(ctx, look) {
		if err := cmp.Or(s.grant.fenced(), s.grant.yields()); err != nil {
			end(err)
		}
	}
	late := time.AfterFunc(grace, s.interrupt)
	s.busy <- struct{}{}
	late.Stop()
	err := s.grant.release()
	<-s.busy
	work.Wait()
	if why := context.Cause(ctx); why != io.EOF && why != context.Canceled {
		return errors.Join(why, err)
	}
	return err
}

// interrupt gives up on the request that the file server has.
func (s *session) interrupt() {
	if s.grant.server != nil {
		_ = s.grant.server.SetDeadline(time.Now()) // it fails only if that is closed
	}
}

// receive reads on after ctx has ended: closing a socket with unread data would take the last frames with it.
func (s *session) receive(ctx context.Context, requests chan<- mountwire.Frame) (err error) {
	defer s.conn.Close()
	for next, taken := mountwire.Frame(nil), mountwire.Frame(nil); ; {
		if err := s.conn.SetReadDeadline(time.Now().Add(stuck)); err != nil {
			return err
		}
		if next, err = mountwire.Read(next, s.in); err != nil {
			return err
		}
		select {
		case requests <- next:
			next, taken = taken, next
		case <-ctx.Done():
		}
	}
}

// relay answers requests until ctx ends, and tells the client why. After an error the last one's outcome is unknown.
func (s *session) relay(ctx context.Context, end func(error), requests <-chan mountwire.Frame) (err error) {
	for ctx.Err() == nil {
		var reply mountwire.Frame
		select {
		case <-ctx.Done():
		case request := <-requests:
			reply, err = s.exchange(ctx, end, request)
		}
		if err == nil && reply != nil {
			_, err = s.conn.Write(reply)
		}
		if err != nil {
			return err
		}
	}
	kind, why := mountwire.Ended, context.Cause(ctx)
	if errors.Is(why, lifecycle.ErrLeaving) {
		kind = mountwire.Leaving
	}
	_, err = s.conn.Write(mountwire.Make(nil, kind, []byte(why.Error())))
	return err
}

// exchange returns neither a reply nor an error if the session has ended before the request was begun.
func (s *session) exchange(ctx context.Context, end func(error), request mountwire.Frame) (_ mountwire.Frame, err error) {
	if request.Kind() != mountwire.Query {
		if err := s.grant.awaitPeers(ctx); err != nil {
			end(err)
			return nil, nil
		}
		if s.gate.enter(ctx, s.volume) != nil {
			return nil, nil
		}
		defer s.gate.add(s.volume, traffic{changes: -1})
	}
	s.busy <- struct{}{}
	defer func() { <-s.busy }()
	if err := cmp.Or(ctx.Err(), s.grant.fenced()); err != nil {
		end(err)
		return nil, nil
	}
	defer time.AfterFunc(stuck, s.interrupt).Stop()
	if _, err = s.grant.server.Write(request); err == nil {
		s.reply, err = mountwire.Read(s.reply, s.grant.server)
	}
	if err != nil {
		return nil, fmt.Errorf("ask the file server: %w", err)
	}
	return s.reply, s.grant.fenced() // the lease has lasted until the request was done, or that is not acknowledged
}
