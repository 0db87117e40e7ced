package clienttunnel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/network/nft"
)

const (
	// These sets count what has come back, by the other peer's probeAddress: probes, which went through the tunnel,
	// and controls, which went beside it.
	probesSet, controlsSet = "published-tunnel-probes", "published-tunnel-controls"
	// A probe goes to outPort, and comes back to backPort.
	outPort, backPort = port + 1, port + 2
	// The tunnel is broken if all of so many tries are lost while enough controls are not. A cut or lossy link loses
	// both, and masquerading would not help there.
	tries, enough = 8, 6
	tryEvery      = 250 * time.Millisecond
)

// probeAddress is the one of a pod range that no pod gets.
func probeAddress(pods netip.Prefix) netip.Addr { return pods.Masked().Addr() }

// dummyClient is the source of probes, so that firewalls take them for an outsider's. No machine has it: RFC 7600
// and RFC 6666.
func dummyClient(pods netip.Prefix) netip.Addr {
	if pods.Addr().Is4() {
		return netip.MustParseAddr("192.0.0.8")
	}
	return netip.MustParseAddr("100::8")
}

// Path leads to a peer's pods of one IP family.
type Path struct {
	From, To netip.Prefix // pod ranges
	Broken   bool         // by the last verdict; it then gets one try
	mark     int
}

// Paths are those to one of the peers.
func (t Tunnel) Paths(p Ranges) (all []Path) {
	for i, to := range p {
		carries, known := t.Carries[to]
		all = append(all, Path{From: t.Self[i], To: to, Broken: known && !carries, mark: p.mark()})
	}
	return all
}

// Send sends a probe, or a control. Each is a new connection, which meets the firewalls as they are now.
func (p Path) Send(control bool) error {
	from, toPort, mark, device := dummyClient(p.From), uint16(outPort), p.mark, Device
	if control {
		from, toPort, mark, device = probeAddress(p.From), MirrorPort, 0, ""
	}
	dialer := net.Dialer{
		LocalAddr: &net.UDPAddr{IP: from.AsSlice()},
		Control: func(_, _ string, c syscall.RawConn) (err error) {
			closed := c.Control(func(fd uintptr) {
				err = errors.Join(unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_TRANSPARENT, 1), // also for IPv6
					unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, mark), unix.BindToDevice(int(fd), device))
			})
			return errors.Join(closed, err)
		},
	}
	conn, err := dialer.Dial("udp", netip.AddrPortFrom(probeAddress(p.To), toPort).String())
	if err != nil {
		return err
	}
	_, err = conn.Write(nil)
	return errors.Join(err, conn.Close())
}

// Prober finds out where the tunnel carries packets. It is for one goroutine.
type Prober struct {
	Send   func(p Path, control bool) error
	Counts func(set string) ([]nft.Count, error) // of all IP families
	Log    *slog.Logger

	seen map[string]map[netip.Addr]uint64 // by set, when it was last read
}

// Probe returns verdicts for [Tunnel.Carries]. A path on which the pod network loses packets gets none. It blocks
// for about 2 s at most.
func (p *Prober) Probe(ctx context.Context, paths []Path) (map[netip.Prefix]bool, error) {
	carries, controls := map[netip.Prefix]bool{}, map[netip.Prefix]int{}
	paths = slices.Clone(paths)
	for try := 0; try <= tries && len(paths) > 0; try++ {
		for _, path := range paths {
			err := p.Send(path, false)
			if try > 0 {
				err = errors.Join(err, p.Send(path, true))
			}
			if err != nil {
				p.Log.Debug("a probe of the clients' tunnel counts as lost", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(tryEvery):
		}
		through, err := p.returned(probesSet)
		var beside map[netip.Addr]bool
		if try > 0 && err == nil {
			beside, err = p.returned(controlsSet)
		}
		if err != nil {
			return nil, err
		}
		paths = slices.DeleteFunc(paths, func(path Path) bool {
			at := probeAddress(path.To)
			if beside[at] {
				controls[path.To]++
			}
			decided := through[at] || path.Broken || try == tries && controls[path.To] >= enough
			if decided {
				carries[path.To] = through[at]
			}
			return decided
		})
	}
	return carries, nil
}

// returned are the addresses whose counters have changed since the last call. The first finds none: it may read those
// of an earlier process.
func (p *Prober) returned(set string) (map[netip.Addr]bool, error) {
	counts, err := p.Counts(set)
	if err != nil {
		return nil, fmt.Errorf("read set %s: %w", set, err)
	}
	if p.seen == nil {
		p.seen = map[string]map[netip.Addr]uint64{}
	}
	was, is, changed := p.seen[set], map[netip.Addr]uint64{}, map[netip.Addr]bool{}
	for _, c := range counts {
		at, _ := netip.AddrFromSlice(c.Key)
		is[at], changed[at] = c.Packets, was != nil && c.Packets != was[at]
	}
	p.seen[set] = is
	return changed, nil
}
