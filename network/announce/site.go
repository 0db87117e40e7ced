package announce

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/sitewire"
)

// Site is how an [Announcer] takes part in holding the site's address. No method may block. [Config.Changed] tells
// that they answer anew.
type Site interface {
	// Addresses are those that this peer is set to answer for, at most one of each IP family.
	Addresses() []netip.Addr
	// Rank is this peer's.
	Rank() sitewire.Rank
	// Others are the claims of the other peers that live, by name. majority: most peers do.
	Others() (claims map[string]sitewire.Claims, majority bool)
	// Claim tells the others this peer's claims.
	Claim(sitewire.Claims)
}

const (
	// vacancyWait is how long a peer listens for another holder before it takes an address. It delays a failover.
	vacancyWait = 500 * time.Millisecond
	// vacancyEvery is how often an address that another machine has is probed again.
	vacancyEvery = 2 * time.Second
)

// holder is the peer that is to hold an address, "" if none claims it: one of the highest rank. Among those a holder
// stays, since a move breaks connections.
func holder(addr netip.Addr, claims map[string]sitewire.Claim) string {
	seniority := func(c sitewire.Claim) int64 {
		if !c.Held {
			return -1
		}
		return int64(c.Term)
	}
	var best []string
	for name, c := range claims {
		order := 1
		if len(best) > 0 {
			other := claims[best[0]]
			order = cmp.Or(cmp.Compare(c.Rank, other.Rank), cmp.Compare(seniority(c), seniority(other)))
		}
		if order > 0 {
			best = nil
		}
		if order >= 0 {
			best = append(best, name)
		}
	}
	return owner(addr, best)
}

// nextClaim is what becomes of the claim of the peer self, given those of the others. A holder lets go only when its
// successor has taken over. unsure: it takes the address without having heard that its holder is gone, so the LAN has
// to be asked first.
func nextClaim(self string, own sitewire.Claim, others map[string]sitewire.Claim,
	majority bool) (next sitewire.Claim, unsure bool) {
	all, term, held := map[string]sitewire.Claim{self: own}, own.Term, false
	for name, c := range others {
		all[name], term, held = c, max(term, c.Term), held || c.Held
	}
	switch chosen := holder(own.Address, all); {
	case own.Held && (chosen == self || !all[chosen].Held):
	case chosen != self:
		own.Held, own.Term = false, term
	case majority:
		unsure = !held && (own.Term == 0 || own.Term < term) // it has just come, and may not have met the holder yet
		own.Held, own.Term = true, term+1
	default:
		own.Held, own.Term, unsure = true, 0, !held
	}
	return own, unsure
}

// claimant is this peer's part in that choice. It belongs to the announcer's loop.
type claimant struct {
	claims sitewire.Claims
	rivals rivals    // who had the addresses that this peer was about to take
	probed time.Time // when it asked last
}

// claimSite makes this peer's claims anew, and adds the site's addresses to its duties.
func (a *Announcer) claimSite(ctx context.Context, sockets *devices, d duties) {
	site := a.cfg.Site
	if site == nil {
		return
	}
	rank, occupied := site.Rank(), rivals{}
	all, majority := site.Others()
	var claims sitewire.Claims
	for i, addr := range site.Addresses() {
		if rank == sitewire.Unready || !a.reaches(sockets, addr) {
			continue
		}
		own, others := a.claimant.claims.Of(addr), map[string]sitewire.Claim{}
		own.Address, own.Rank = addr, rank.On(sockets.mediumOf(sockets.placeOf(addr).device))
		for name, theirs := range all {
			if c := theirs.Of(addr); c.Address.IsValid() {
				others[name] = c
			}
		}
		next, unsure := nextClaim(a.cfg.Self, own, others, majority)
		if unsure {
			if mac := a.occupant(ctx, sockets, addr); mac != nil {
				next, occupied[addr] = sitewire.Claim{Address: addr, Rank: own.Rank}, mac
			}
		}
		if claims[i] = next; next.Held {
			d.mine[addr] = true
		} else if name := holder(addr, others); others[name].Held {
			d.watched[addr] = name
		}
	}
	a.setClaims(claims, occupied)
}

func (a *Announcer) setClaims(claims sitewire.Claims, occupied rivals) {
	a.claimant.claims, a.claimant.rivals = claims, occupied
	a.occupied.Store(&occupied)
	if a.cfg.Site != nil {
		a.cfg.Site.Claim(claims)
	}
}

// reaches tells whether this peer is on the address's LAN, and can answer there.
func (a *Announcer) reaches(sockets *devices, addr netip.Addr) bool {
	at := sockets.placeOf(addr)
	if sockets.responders[at] == nil {
		return false
	}
	network, err := networkOn(at.device, addr)
	if err != nil {
		a.cfg.Log.Warn("it is not known whether the site's address is on this peer's LAN", "err", err)
		return a.claimant.claims.Of(addr).Address.IsValid()
	}
	return network.IsValid()
}

// occupant is the machine that answers for an address; nil: none does.
func (a *Announcer) occupant(ctx context.Context, sockets *devices, addr netip.Addr) net.HardwareAddr {
	if mac := a.claimant.rivals[addr]; mac != nil && time.Since(a.claimant.probed) < vacancyEvery {
		return mac
	}
	ctx, cancel := context.WithTimeout(ctx, vacancyWait)
	defer cancel()
	found, err := sockets.probe(ctx, []netip.Addr{addr})
	if err != nil { // better two holders than none
		a.cfg.Log.Warn("the site's address could not be probed", "address", addr, "err", err)
	}
	a.claimant.probed = time.Now()
	return found[addr]
}

// Occupied are the site's addresses that this peer would hold if another machine did not answer for them, sorted. It
// does not block.
func (a *Announcer) Occupied() (all []Conflict) {
	if found := a.occupied.Load(); found != nil {
		for _, addr := range slices.SortedFunc(maps.Keys(*found), netip.Addr.Compare) {
			all = append(all, Conflict{addr, (*found)[addr]})
		}
	}
	return all
}
