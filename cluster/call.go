package cluster

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// A peer that misses others calls on the LAN, by a datagram to all that are there: where a new router has given all
// machines other addresses while they were off, nobody is where he was. Only who has the cluster's gossip key
// understands a call, and goes to whom it came from; what they say to each other then is gossip's, so that a call that
// somebody repeats leads to nothing.

const (
	// callMark begins a call. No message of memberlist, which are all encrypted, begins so.
	callMark = "rookery call 1 "
	// firstCall is how long others are missed before the first one, lastCall the longest pause between two: a
	// peer may be off for months.
	firstCall = 2 * time.Second
	lastCall  = 30 * time.Second
)

// call is what one says.
type call struct {
	Name string         `json:"name"`
	At   netip.AddrPort `json:"at"` // its gossip's
}

// callCipher has a key of its own, made from that of gossip.
func callCipher(gossip []byte) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, gossip, nil, callMark, 32)
	if err != nil {
		return nil, fmt.Errorf("derive key of calls: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("encrypt calls: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (c call) seal(with cipher.AEAD) ([]byte, error) {
	text, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode call: %w", err)
	}
	return with.Seal([]byte(callMark), nil, text, nil), nil
}

// openCall is false if the packet is no call of this cluster.
func openCall(with cipher.AEAD, packet []byte) (c call, ok bool) {
	sealed, ok := bytes.CutPrefix(packet, []byte(callMark))
	if !ok {
		return call{}, false
	}
	text, err := with.Open(nil, nil, sealed, nil)
	if err != nil || json.Unmarshal(text, &c) != nil {
		return call{}, false
	}
	return c, c.Name != "" && c.At.IsValid()
}

// hear takes a datagram if it is a call, and notes where a peer is that is missed. It does not block.
func (m *Members) hear(packet []byte) bool {
	if !bytes.HasPrefix(packet, []byte(callMark)) {
		return false
	}
	c, ok := m.openCall(packet)
	if !ok || c.Name == m.cfg.Name {
		return true
	}
	recorded := func(p Peer) bool { return p.Name == c.Name }
	if peers := m.recorded(); len(peers) > 0 && !slices.ContainsFunc(peers, recorded) {
		m.strays.note(Stray{c.Name, c.At.Addr()}, time.Now())
	}
	if x, known := m.table.get(c.Name); known && x.State.Up() {
		return true
	}
	m.mu.Lock()
	news := m.heard[c.Name] != c.At
	m.heard[c.Name] = c.At
	m.mu.Unlock()
	if news {
		m.cfg.Log.Info("a peer that is missed calls on the LAN", "peer", c.Name, "address", c.At)
		m.Changed() // wakes the rejoiner
	}
	return true
}

// calledFrom is where a peer is by its own last call; not valid: it has not called.
func (m *Members) calledFrom(name string) netip.AddrPort {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.heard[name]
}

// callOut calls once on the LAN that has our address.
func (m *Members) callOut() error {
	way, at := m.currentWay(), m.Address()
	if way == nil || !at.IsValid() {
		return nil
	}
	packet, err := m.sealCall(call{m.cfg.Name, netip.AddrPortFrom(at, m.cfg.Bind.Port())})
	if err != nil {
		return err
	}
	to, err := everybody(m.cfg.Sockets, at)
	if err != nil || !to.IsValid() {
		return err
	}
	_, err = way.WriteTo(packet, netip.AddrPortFrom(to, m.cfg.Bind.Port()).String())
	return err
}

// everybody is the address of all machines on the link that has ours; not valid if it has nobody else.
func everybody(stack sockets.Stack, ours netip.Addr) (netip.Addr, error) {
	all, err := stack.Addresses()
	i := slices.IndexFunc(all, func(x sockets.Address) bool { return x.Addr() == ours })
	switch {
	case i < 0:
		return netip.Addr{}, err
	case ours.Is6():
		return netip.MustParseAddr("ff02::1").WithZone(strconv.Itoa(all[i].Link)), nil
	case all[i].Bits() > 30:
		return netip.Addr{}, nil
	}
	broadcast := ours.As4()
	binary.BigEndian.PutUint32(broadcast[:], binary.BigEndian.Uint32(broadcast[:])|math.MaxUint32>>all[i].Bits())
	return netip.AddrFrom4(broadcast), nil
}

// seeds are the addresses of the hosts that the configuration names, with our gossip port, but for those where a
// living peer is: the others know it already.
func (m *Members) seeds(ctx context.Context) (all []netip.AddrPort) {
	met := map[netip.AddrPort]bool{}
	for _, x := range m.Snapshot() {
		met[netip.AddrPortFrom(x.Address, x.GossipPort)] = x.Self || x.State.Up()
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, host := range m.cfg.Seeds {
		found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			m.cfg.Log.Debug("a host to join is not known", "host", host, "err", err)
		}
		for _, a := range found {
			if at := netip.AddrPortFrom(a.Unmap(), m.cfg.Bind.Port()); !met[at] {
				all = append(all, at)
			}
		}
	}
	return all
}
