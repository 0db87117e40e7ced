package cluster

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/internal/testing/testport"
)

// A removed peer ends for good, but only on the word of a peer whose key it knows.
func TestRemovedPeerIsTold(t *testing.T) {
	first := identitytest.New(t, "a")
	for _, recorded := range []bool{true, false} {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		id, loopback := identitytest.Join(t, first, "b"), netip.MustParseAddr("127.0.0.1")
		a, err := Listen(PortConfig{Listen: "127.0.0.1:0", Identity: first, Log: testLog(t), Allowed: func(_, _ string) bool { return false }})
		must(err)
		at := a.Addr().String()
		b, err := Listen(PortConfig{Listen: "127.0.0.1:0", Identity: id, Log: testLog(t),
			Recorded: func(_, _ string) bool { return recorded }, Resolve: func(string) []string { return []string{at} }})
		must(err)
		cfg := MembersConfig{Name: "b", Fingerprint: id.Fingerprint(), Key: id.GossipKey(), Dir: t.TempDir(), Log: testLog(t),
			Bind: netip.AddrPortFrom(loopback, testport.Free(t)), Advertise: FixedAddress(loopback)}
		must(saveKnown(cfg.Dir, []known{{Name: "a", API: at, Gossip: at}}))
		members, err := NewMembers(cfg)
		must(err)
		for _, run := range []func(context.Context) error{a.Run, b.Run, members.Run} {
			running.Go(func() {
				if err := run(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		if answer, err := b.askReach(ctx, "a", reachQuestion{}); err != nil || answer.Removed != recorded {
			t.Errorf("from a peer that is recorded (%v): %+v, %v", recorded, answer, err)
		}
		if !recorded {
			continue
		}
		if err := NewKeepers(b, members, testLog(t)).Run(ctx); !errors.Is(err, ErrRemoved) {
			t.Errorf("it ends with %v", err)
		}
		if _, err := NewMembers(cfg); !errors.Is(err, ErrRemoved) {
			t.Errorf("it starts again with %v", err)
		}
	}
}
