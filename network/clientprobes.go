package network

import (
	"context"
	"net/netip"
	"time"

	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

const (
	// The tunnel is probed every tunnelRound, or every tunnelShare for each path if that is longer, so that the cost
	// does not grow with the cluster. A change of a firewall starts a round at once.
	tunnelRound, tunnelShare = 6 * time.Second, 500 * time.Millisecond
	// tunnelRetry follows a round that has left a path without a verdict.
	tunnelRetry = time.Second
)

// Masqueraded are the living peers whose pods do not see the addresses of clients that ask this peer at a published
// port. It does not block, and the list must not be changed.
func (n *Network) Masqueraded() []overlay.Peer {
	if peers := n.clients.masqueraded.Load(); peers != nil {
		return *peers
	}
	return nil
}

// probe keeps clients out of the tunnel where it does not carry packets, until ctx ends. It has no timer while there
// is no tunnel.
func (c *clients) probe(ctx context.Context) {
	prober := clienttunnel.Prober{Send: clienttunnel.Path.Send, Counts: c.counts, Log: c.net.log}
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-due:
		}
		c.mu.Lock()
		paths := c.paths
		c.mu.Unlock()
		if len(paths) == 0 {
			continue
		}
		verdicts, err := prober.Probe(ctx, paths)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			c.net.log.Warn("the clients' tunnel could not be probed", "err", err)
		}
		changed := false
		c.mu.Lock()
		for _, path := range paths {
			// If the kernel refuses the rules, nothing is counted.
			if carries, decided := verdicts[path.To]; decided || c.net.PublishingErr() != nil {
				changed = c.note(path.To, carries) || changed
			}
		}
		c.mu.Unlock()
		if changed {
			c.sync(ctx)
		}
		pause := tick.Next(max(tunnelRound, time.Duration(len(paths))*tunnelShare))
		if err == nil && len(verdicts) < len(paths) {
			pause = tunnelRetry
		}
		due = time.After(pause)
	}
}

// note keeps a verdict, and tells whether it is news. The caller holds mu.
func (c *clients) note(pods netip.Prefix, carries bool) bool {
	if was, known := c.carries[pods]; known && was == carries {
		return false
	}
	c.carries[pods] = carries
	c.net.log.Info("clients of published ports take another way", "pods", pods, "masqueraded", !carries)
	for _, f := range c.net.cfg.Families {
		if !carries && f.ClusterCIDR.Overlaps(pods) {
			if err := clienttunnel.Withdraw(pods, f.ClusterCIDR); err != nil {
				c.net.log.Warn("clients of published ports may stay in a broken tunnel", "err", err)
			}
		}
	}
	return true
}

func (c *clients) counts(set string) (all []nft.Count, err error) {
	for _, f := range c.net.cfg.Families {
		counts, err := Counts(f.Table(), set)
		if err != nil {
			return nil, err
		}
		all = append(all, counts...)
	}
	return all, nil
}
