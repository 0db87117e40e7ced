package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
)

// A copied disk cannot be told from one that was moved to another board, except that its original still runs. So the
// only evidence of a clone is another process that answers with this peer's own key. See docs/design/identity.md.

const (
	// addressFile, in the data directory, has where this peer's TLS port last was.
	addressFile = "address"
	// cloneFile has that of the original. It lasts, or the clone would take over with old data when that restarts.
	cloneFile = "clone"
	// cloneFor is how long a clone counts after it was heard. As a service it is started again every minute.
	cloneFor = 5 * time.Minute
)

// ErrClone says that another machine runs as this peer, and that this one must not.
var ErrClone = errors.New("this machine is a clone")

// IsClone tells whether the peer in a data directory has ended with [ErrClone].
func IsClone(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, cloneFile))
	return err == nil
}

// claim is what a process tells another that has the same key.
type claim struct {
	Started int64         `json:"started"` // in nanoseconds of Unix time; it only tells processes apart
	Applied uint64        `json:"applied"` // Raft index
	Uptime  time.Duration `json:"uptime"`
	Company time.Duration `json:"company"` // for how long it has been with other peers
	Port    uint16        `json:"port"`
}

// beats prefers the machine that has clearly been longer with the other peers. The log decides only
// after that: a copy of a sole voter writes its own while it is cut off.
func (c claim) beats(other claim) bool {
	const clearly = 10 * time.Second
	return cmp.Or(int((c.Company-other.Company)/clearly),
		cmp.Compare(c.Applied, other.Applied), cmp.Compare(c.Uptime, other.Uptime)) > 0
}

// clones settles which of two machines with this peer's key goes on.
type clones struct {
	m        *Members
	suspects chan netip.AddrPort // where else gossip has this peer's name
	beaten   chan netip.AddrPort // by the machine that has asked from there

	mu    sync.Mutex
	heard map[netip.Addr]time.Time
}

func newClones(m *Members) *clones {
	return &clones{m: m, suspects: make(chan netip.AddrPort, 1), beaten: make(chan netip.AddrPort, 1),
		heard: map[netip.Addr]time.Time{}}
}

// CheckClone fails with [ErrClone] if this peer has another address than when it last ran and its key still answers at
// the old one, or if it was found to be a clone before. Call it before anything acts for this peer. After a change of
// the address it may take two seconds.
func (m *Members) CheckClone(ctx context.Context) error {
	c, newcomer := m.clones, claim{Started: m.started.UnixNano()}
	if original, err := c.read(cloneFile); !errors.Is(err, fs.ErrNotExist) {
		c.ask(ctx, original, newcomer) // so that it goes on reporting this machine
		return errors.Join(c.refusal(original), err)
	}
	own, err := m.advertise()
	if err != nil {
		return err
	}
	// Without that file it is left to gossip.
	if last, err := c.read(addressFile); err == nil && last.Addr() != own && c.ask(ctx, last, newcomer) {
		return c.yield(last)
	}
	return nil
}

// Clones are the addresses of machines that have lately tried to run as this peer, and have not joined as others since.
func (m *Members) Clones() []netip.Addr {
	members, c := m.Snapshot(), m.clones
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.heard, func(a netip.Addr, at time.Time) bool {
		return time.Since(at) > cloneFor ||
			slices.ContainsFunc(members, func(x Member) bool { return x.Address == a && x.State.Up() && x.Since.After(at) })
	})
	return slices.SortedFunc(maps.Keys(c.heard), netip.Addr.Compare)
}

// run blocks until ctx ends, or fails with [ErrClone].
func (c *clones) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case at := <-c.beaten:
			return c.yield(at)
		case at := <-c.suspects:
			if c.ask(ctx, at, c.claim()) {
				return c.yield(at)
			}
		}
	}
}

func (c *clones) claim() claim {
	own := claim{Started: c.m.started.UnixNano(), Uptime: time.Since(c.m.started), Port: c.m.cfg.Port}
	if c.m.cfg.Applied != nil {
		own.Applied = c.m.cfg.Applied()
	}
	for _, m := range c.m.Snapshot() {
		if !m.Self && m.State.Up() {
			own.Company = max(own.Company, time.Since(m.Since))
		}
	}
	return own
}

// ask tells whether another process with this peer's key answers at an address, and goes on.
func (c *clones) ask(ctx context.Context, at netip.AddrPort, own claim) (beaten bool) {
	if c.m.cfg.Links == nil {
		return false
	}
	a, err := c.m.cfg.Links.askOwnKey(ctx, at, own)
	if err != nil {
		c.m.cfg.Log.Debug("no other machine runs as this peer", "at", at, "err", err)
		return false
	}
	if a.Yields {
		c.note(at.Addr())
	}
	return !a.Yields && !a.Same
}

// answer decides for both.
func (c *clones) answer(to io.Writer, from netip.Addr, theirs claim) {
	var a reachAnswer
	switch own := c.claim(); {
	case theirs.Started == own.Started:
		a.Same = true
	case theirs.beats(own):
		a.Yields = true
		defer offer(c.beaten, netip.AddrPortFrom(from, theirs.Port)) // which closes the port
	default:
		c.note(from)
	}
	if err := json.NewEncoder(to).Encode(a); err != nil {
		c.m.cfg.Log.Warn("a machine with this peer's key was not answered", "at", from, "err", err)
	}
}

// offer does not block: one address that waits is enough.
func offer(to chan<- netip.AddrPort, at netip.AddrPort) {
	select {
	case to <- at:
	default:
	}
}

func (c *clones) note(clone netip.Addr) {
	c.mu.Lock()
	c.heard[clone] = time.Now()
	c.mu.Unlock()
	c.m.Changed() // it may have written its address into this peer's record
}

func (c *clones) yield(original netip.AddrPort) error {
	return errors.Join(c.refusal(original), c.write(cloneFile, original))
}

func (c *clones) refusal(original netip.AddrPort) error {
	return fmt.Errorf("%w: the peer %s was found running at %s, with the same keys. Save what you need of the volumes "+
		"here, type `rookery reset`, and join under another name. To take that machine's place instead, stop it for good, "+
		"and delete %s",
		ErrClone, c.m.cfg.Name, original.Addr(), filepath.Join(c.m.cfg.Dir, cloneFile))
}

func (c *clones) read(file string) (netip.AddrPort, error) {
	text, err := os.ReadFile(filepath.Join(c.m.cfg.Dir, file))
	if err != nil {
		return netip.AddrPort{}, err
	}
	return netip.ParseAddrPort(string(text))
}

func (c *clones) write(file string, at netip.AddrPort) error {
	if old, err := c.read(file); err == nil && old == at {
		return nil
	}
	return identity.WriteFileAtomic(filepath.Join(c.m.cfg.Dir, file), []byte(at.String()))
}

// askOwnKey fails unless a process with this peer's own key answers at an address.
func (p *Port) askOwnKey(ctx context.Context, at netip.AddrPort, own claim) (a reachAnswer, err error) {
	dialling, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	plain, err := p.dialTCP(dialling, at.String())
	if err != nil {
		return a, err
	}
	conn, err := p.secure(dialling, plain, p.cfg.Identity.Name(), protocolReach)
	if err != nil {
		return a, err
	}
	defer conn.Close()
	if conn.fingerprint != p.cfg.Identity.Fingerprint() {
		return a, errors.New("it has another key")
	}
	return conn.ask(ctx, reachQuestion{Claim: &own})
}
