package cluster

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/tick"
)

const (
	// linkEvery is how often a peer looks for doubtful links, and detourEvery how often it tests one that it avoids.
	linkEvery, detourEvery = time.Second, 2 * time.Second
	// linkTries connections make a test of a link. Each has linkTime, which is less than TCP waits to send a lost
	// packet again. The other kernel accepts them, however busy its daemon is.
	linkTries, linkTime = 8, 700 * time.Millisecond
	// confirmTries tell a link that loses a fifth of its packets from one that loses a twentieth. That one is better
	// kept: a relay costs all connections, and may be reached over the same cable.
	confirmTries = 64
	// linkSteady tests in a row have to pass before a link is used again.
	linkSteady = 10
)

// Relay names the peer through which this one dials the peer called name, because the link between the two is broken;
// "": it dials it directly.
func (p *Port) Relay(name string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.relays[name]
}

// setRelay changes the way to a peer. It closes the connections that were dialled another way: on a broken link they
// would take seconds to fail.
func (p *Port) setRelay(name, relay string) {
	if p.Relay(name) == relay {
		return
	}
	open := p.openConns()
	p.mu.Lock()
	p.relays[name] = relay
	p.mu.Unlock()
	for _, c := range open {
		if c.name == name && c.dialled.Load() {
			c.drop()
		}
	}
	if relay == "" {
		p.cfg.Log.Info("a peer is dialled directly again", "peer", name)
	} else {
		p.cfg.Log.Warn("the link to a peer is broken: it is dialled through another one", "peer", name, "relay", relay)
	}
	p.linksChanged()
}

// watchLinks tests the links to living peers that miss gossip's direct probes or could not be dialled, until ctx ends.
func (k *Keepers) watchLinks(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var testing sync.Map
	for ; ctx.Err() == nil; backoff.Sleep(ctx, tick.Next(linkEvery)) {
		for _, m := range k.members.Snapshot() {
			if _, busy := testing.Load(m.Name); !busy && k.doubtful(m) {
				testing.Store(m.Name, true)
				wg.Go(func() {
					defer testing.Delete(m.Name)
					k.avoid(ctx, m.Name)
				})
			}
		}
	}
}

func (k *Keepers) doubtful(m Member) bool {
	_, failed := k.port.undialled.LoadAndDelete(m.Name)
	return !m.Self && m.State.Up() && (failed || m.State == StateSuspect) && !k.port.Linked(m.Name)
}

// avoid has a peer dialled through a relay for as long as its link is bad. It returns when there is no more doubt.
func (k *Keepers) avoid(ctx context.Context, name string) {
	defer k.port.setRelay(name, "")
	for passed, pause := 0, time.Duration(0); ctx.Err() == nil; backoff.Sleep(ctx, pause) {
		m, _ := k.members.Member(name)
		relay := k.port.Relay(name)
		if !m.State.Up() || m.Hidden && k.port.Linked(name) || passed >= linkSteady || relay == "" && pause > 0 && !k.doubtful(m) {
			return
		}
		if passed++; k.port.linkFails(ctx, m.APIAddr(), linkTries) {
			// The second test also tells a broken link from a peer that has come back meanwhile.
			if via := k.findRelay(ctx, name, relay); via != "" && (relay != "" || k.port.linkFails(ctx, m.APIAddr(), confirmTries)) {
				k.port.setRelay(name, via)
			}
			passed = 0
		}
		if pause = backoff.Next(pause, linkEvery, keepMost); k.port.Relay(name) != "" {
			pause = detourEvery
		}
	}
}

// linkFails tells whether a quarter of so many connections fail.
func (p *Port) linkFails(ctx context.Context, addr string, count int) bool {
	ctx, cancel := context.WithTimeout(ctx, linkTime)
	defer cancel()
	var failed atomic.Int32
	var tries sync.WaitGroup
	for range count {
		tries.Go(func() {
			if conn, err := p.dialTCP(ctx, addr); err == nil {
				conn.Close()
			} else {
				failed.Add(1)
			}
		})
	}
	tries.Wait()
	return 4*int(failed.Load()) >= count
}

// findRelay names a peer through which the one called name answers: the current one, or else the nearest; "": none.
func (k *Keepers) findRelay(ctx context.Context, name, current string) string {
	all := slices.DeleteFunc(k.members.Snapshot(), func(m Member) bool {
		return m.Self || m.Name == name || !m.State.Up() || k.port.Relay(m.Name) != ""
	})
	cost := func(m Member) time.Duration {
		switch {
		case m.Name == current:
			return -1
		case m.Witness || m.State == StateSuspect:
			return m.RTT + time.Second
		}
		return m.RTT
	}
	slices.SortFunc(all, func(a, b Member) int { return cmp.Compare(cost(a), cost(b)) })
	for _, m := range all {
		conn, err := try(ctx, name, []way{k.port.via(m.Name, name)}, func(ctx context.Context, conn net.Conn) (*peerConn, error) {
			return k.port.secure(ctx, conn, name, protocolReach)
		})
		if err == nil {
			conn.Close()
			return m.Name
		}
	}
	return ""
}
