// Package siteaddress is a peer's part in the site's address: it tells package network/services what answers there, and
// package network/announce whether this peer is ready to hold it. It tells all others which address is in use. See
// docs/design/lan.md.
package siteaddress

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/network/services"
)

// Gossip carries the claims. [cluster.Members] is one.
type Gossip interface {
	Snapshot() []cluster.Member
	Subscribe() (wake <-chan struct{}, cancel func())
	SetClaims(sitewire.Claims)
}

// Config is what a [Keeper] needs. All is required, and no function may block.
type Config struct {
	Self      string
	Addresses []netip.Addr   // the setting; may be empty
	Networks  []netip.Prefix // of pods and Services
	API       uint16
	DNS       []uint16 // the ports at which the LAN is answered names; may be empty
	Gossip    Gossip
	// Of are the addresses of a peer, and Own those at which this machine takes packets, one of each IP family.
	Of  func(peer string) []netip.Addr
	Own func() []netip.Addr
	// Rank is this peer's, apart from what the keeper knows itself: whether the rules are written, and a stop.
	Rank func() sitewire.Rank
	// Wake has the rules and the announcer ask anew.
	Wake func()
	Log  *slog.Logger
}

// Keeper is [announce.Site]. Its methods may be called concurrently.
type Keeper struct {
	cfg Config

	mu       sync.Mutex
	ingress  []uint16 // the proxy's open ports
	started  bool     // the proxy has told them
	written  bool     // the rules have them
	stopping bool
}

// New returns a keeper that is not ready to hold an address yet.
func New(cfg Config) *Keeper { return &Keeper{cfg: cfg} }

// Addresses are those of the setting that this peer can use.
func (k *Keeper) Addresses() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(k.cfg.Addresses), func(a netip.Addr) bool { return k.unusable(a) != nil })
}

// Rules is [services.Publishing.Site].
func (k *Keeper) Rules() services.Site {
	if len(k.cfg.Addresses) == 0 {
		return services.Site{}
	}
	site := services.Site{Own: map[netip.Addr]netip.Addr{}, API: k.cfg.API, DNS: k.cfg.DNS}
	own := k.cfg.Own()
	for _, addr := range k.Addresses() {
		if i := slices.IndexFunc(own, func(a netip.Addr) bool { return a.Is4() == addr.Is4() }); i >= 0 {
			site.Own[addr] = own[i]
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	site.Ingress, site.Starting = k.ingress, !k.started
	return site
}

// Written is [services.Publishing.SiteWritten].
func (k *Keeper) Written(site services.Site) {
	k.change(func() bool {
		was := k.written
		k.written = !site.Starting
		return k.written != was
	})
}

// SetIngress is told the ports that the Ingress proxy has open.
func (k *Keeper) SetIngress(ports []uint16) {
	k.change(func() bool {
		changed := !k.started || !slices.Equal(k.ingress, ports)
		k.ingress, k.started = ports, true
		return changed
	})
}

// change calls set with the lock held, and has it heeded if that reports a change.
func (k *Keeper) change(set func() bool) {
	k.mu.Lock()
	changed := set()
	k.mu.Unlock()
	if changed && len(k.cfg.Addresses) > 0 {
		k.cfg.Wake()
	}
}

// Rank is [announce.Site]'s.
func (k *Keeper) Rank() sitewire.Rank {
	rank := k.cfg.Rank()
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case !k.written:
		return sitewire.Unready
	case k.stopping:
		return min(rank, sitewire.Stopping)
	}
	return rank
}

// Others is [announce.Site]'s.
func (k *Keeper) Others() (claims map[string]sitewire.Claims, majority bool) {
	claims = map[string]sitewire.Claims{}
	members := k.cfg.Gossip.Snapshot()
	for _, m := range members {
		if !m.Self && m.State.Up() {
			claims[m.Name] = m.Claims
		}
	}
	return claims, 2*(len(claims)+1) > len(members)
}

// Claim is [announce.Site]'s.
func (k *Keeper) Claim(claims sitewire.Claims) { k.cfg.Gossip.SetClaims(claims) }

// handOverTime is several rounds of gossip. It is taken from the time that a stop has for pods and volumes.
const handOverTime = 1500 * time.Millisecond

// SetStopping says whether the daemon or its machine is about to stop. If so, it returns when other peers have taken
// the addresses that this one holds, if any can.
func (k *Keeper) SetStopping(ctx context.Context, stopping bool) {
	k.change(func() bool { k.stopping = stopping; return true })
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	gossiped, unsubscribe := k.cfg.Gossip.Subscribe()
	defer unsubscribe()
	for stopping && k.awaitsSuccessor() {
		select {
		case <-gossiped:
		case <-ctx.Done():
			k.cfg.Log.Warn("no other peer has taken the site's address yet; one will when this peer has stopped")
			return
		}
	}
}

func (k *Keeper) awaitsSuccessor() bool {
	for _, u := range uses(k.cfg.Gossip.Snapshot()) {
		if slices.Contains(u.holders, k.cfg.Self) && slices.ContainsFunc(u.staying, k.isOther) {
			return true
		}
	}
	return false
}

func (k *Keeper) isOther(peer string) bool { return peer != k.cfg.Self }
