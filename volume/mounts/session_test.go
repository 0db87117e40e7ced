package mounts

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// rig is a session whose client and file server the test plays.
type rig struct {
	*testing.T
	gate
	client, server             net.Conn
	expired, leaving, released atomic.Bool
	isolated                   atomic.Bool
}

func inSession(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		client, conn := net.Pipe()
		server, files := net.Pipe()
		r := &rig{T: t, client: client, server: server}
		when := func(is *atomic.Bool, err error) func() error {
			return func() error { return map[bool]error{true: err}[is.Load()] }
		}
		s := &session{conn: conn, in: conn, gate: &r.gate, volume: "v"}
		go s.run(t.Context(), func(_ context.Context, g *grant) error {
			g.server, g.fenced, g.yields = files, when(&r.expired, errLease), when(&r.leaving, lifecycle.ErrLeaving)
			g.isolated = r.isolated.Load
			g.undo = append(g.undo, func() error { r.released.Store(true); return nil })
			return nil
		})
		test(r)
		client.Close()
		r.after(2*grace, true)
	})
}

// nothing is in place of a frame that does not come.
const nothing = 0xff

func (r *rig) gets(conn net.Conn, want byte) {
	r.Helper()
	conn.SetReadDeadline(time.Now().Add(2 * look))
	got := mountwire.Alive
	for got == mountwire.Alive {
		got = nothing
		if frame, err := mountwire.Read(nil, conn); err == nil {
			got = frame.Kind()
		}
	}
	if got != want {
		r.Errorf("got a frame of kind %d, want %d", got, want)
	}
}

func (r *rig) ask(kind, arrives byte) {
	r.Helper()
	r.client.Write(mountwire.Make(nil, kind))
	r.gets(r.server, arrives)
}

func (r *rig) answer(arrives byte) {
	r.Helper()
	r.server.Write(mountwire.Make(nil, mountwire.Reply))
	r.gets(r.client, arrives)
}

func (r *rig) after(wait time.Duration, released bool) {
	r.Helper()
	if time.Sleep(wait); r.released.Load() != released {
		r.Errorf("after %s, released is not %t", wait, released)
	}
}

func TestNothingIsAcknowledgedWithoutTheLease(t *testing.T) {
	inSession(t, func(r *rig) {
		r.ask(mountwire.Change, mountwire.Change)
		r.expired.Store(true)
		r.answer(nothing)
	})
	inSession(t, func(r *rig) {
		r.expired.Store(true)
		r.ask(mountwire.Query, nothing)
		r.gets(r.client, mountwire.Ended)
	})
}

func TestChangesWaitWhileThePeerIsIsolated(t *testing.T) {
	inSession(t, func(r *rig) {
		r.isolated.Store(true)
		r.ask(mountwire.Query, mountwire.Query)
		r.answer(mountwire.Reply)
		r.ask(mountwire.Change, nothing)
		r.isolated.Store(false)
		r.gets(r.server, mountwire.Change)
		r.answer(mountwire.Reply)

		r.isolated.Store(true)
		r.ask(mountwire.Change, nothing)
		r.expired.Store(true)
		r.gets(r.client, mountwire.Ended)
	})
}

func TestHandoverComesAfterTheLastWrite(t *testing.T) {
	inSession(t, func(r *rig) {
		r.ask(mountwire.Change, mountwire.Change)
		r.leaving.Store(true)
		r.after(2*look, false)
		r.ask(mountwire.Change, nothing)
		r.answer(mountwire.Reply)
		r.gets(r.client, mountwire.Leaving)
		r.after(look, true)
	})
}

func TestStuckEndsHoldUpNoHandover(t *testing.T) {
	inSession(t, func(r *rig) {
		r.ask(mountwire.Change, mountwire.Change)
		r.leaving.Store(true)
		r.after(grace+2*look, true)
		r.gets(r.client, nothing)
	})
	inSession(t, func(r *rig) {
		r.ask(mountwire.Change, mountwire.Change)
		r.server.Write(mountwire.Make(nil, mountwire.Reply)) // the client does not read it
		r.leaving.Store(true)
		r.after(2*look, true)
	})
}

func TestFreezeHoldsChangesBack(t *testing.T) {
	inSession(t, func(r *rig) {
		freeze := r.Freeze(func(context.Context, string) (func() error, bool, error) {
			return func() error { return nil }, false, nil
		})
		thaw, _, err := freeze(r.Context(), "v")
		if err != nil {
			r.Fatal(err)
		}
		r.ask(mountwire.Query, mountwire.Query)
		r.answer(mountwire.Reply)
		r.ask(mountwire.Change, nothing)
		thaw()
		r.gets(r.server, mountwire.Change)
		if _, _, err := freeze(r.Context(), "v"); err == nil {
			r.Error("the volume counts as frozen in the middle of a write")
		}
	})
}
