package network

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/network/probe"
)

const (
	// Rounds are calmRound apart, and suspectRound while probes are lost: a cut link is found within 7.5 s.
	calmRound, suspectRound = 2 * time.Second, 500 * time.Millisecond
	// perRound is how many peers without a loss are probed in a round, so that the cost does not grow with the cluster.
	perRound = 4
	// largeEvery: one of so many probes is as large as a pod's packets can be, and all are after a loss.
	largeEvery = 4
	// The cluster's DNS is asked in one of dnsEvery rounds, and is unreached after dnsLost questions in a row.
	dnsEvery, dnsLost = 4, 4
	// reportRounds is how long a peer's report holds. It is repeated in each round, over a link that may be lossy.
	reportRounds = 6
	// smallOnly small probes without a large one are no chance, and outlast a measurement of the path.
	smallOnly = 30
)

// The first byte of a datagram.
const (
	kindProbe  = 'p' // its number follows, and padding
	kindSmall  = 's' // nothing follows: it goes with the large probes to a peer that is not reached
	kindReport = 'u' // the names of the peers that the sender does not reach follow, with spaces between them
)

// Prober sends packets along the way of pods' traffic, to this peer and to each other one, in the cluster's first IP
// family. It leads packets round broken links, and repairs what other programs undo. See docs/design/probes.md.
// Its methods may be called concurrently, and only Run blocks.
type Prober struct {
	net     *Network
	self    string
	changed func()

	verdict    atomic.Pointer[verdict]
	cause      atomic.Pointer[cause]
	overlaps   atomic.Pointer[string]
	repairs    chan struct{} // wakes the upkeep
	unanswered atomic.Int32  // questions to the DNS since its last answer

	// Run's own.
	targets     map[netip.Addr]*target
	reportUntil int // a round
}

// verdict is the outcome of a round.
type verdict struct {
	unreached []string
	narrow    []string // those of unreached from which small probes return, and no large ones
	passable  bool     // the link to one of unreached has carried all small probes
	detours   map[string]string
	losing    bool // the last probe to this peer itself is lost
	broken    bool // too many are
}

// target is a peer that is probed.
type target struct {
	probe.Link
	name      string
	machine   netip.Addr // zero if the MTU of the path is not measured from here
	unreached []string   // by its last report
	reported  int        // in this round
	small     int        // how many small probes have returned since the last large one
	smallOut  int        // how many have not, since it was last reached
}

// NewProber returns the prober of the peer self. changed is called when Unreached or Fault have another answer, and
// must not block.
func NewProber(n *Network, self string, changed func()) *Prober {
	p := &Prober{net: n, self: self, changed: changed, repairs: make(chan struct{}, 1)}
	p.verdict.Store(&verdict{})
	p.cause.Store(unknownCause())
	return p
}

// Unreached are the sorted names of the living peers to which the direct link does not carry pods' packets, with or
// without a detour. During a Fault these are usually all. The list must not be changed.
func (p *Prober) Unreached() []string { return p.verdict.Load().unreached }

// Reaches tells whether a peer is not among Unreached.
func (p *Prober) Reaches(peer string) bool { return !slices.Contains(p.Unreached(), peer) }

// LosesLarge tells whether a peer is among Unreached because its link drops large packets.
func (p *Prober) LosesLarge(peer string) bool { return slices.Contains(p.verdict.Load().narrow, peer) }

// PassesSmall tells whether a link of Unreached loses no small packets. Its MTU has probably shrunk, and is measured anew.
func (p *Prober) PassesSmall() bool { return p.verdict.Load().passable }

// Fault says why this peer does not forward its pods' packets; nil while it does.
func (p *Prober) Fault() error {
	if !p.verdict.Load().broken {
		return nil
	}
	return fmt.Errorf("pods do not reach Services or other pods: probes are not forwarded, %s", p.cause.Load().what)
}

// Cure is what to do about Fault.
func (p *Prober) Cure() string { return p.cause.Load().cure }

// Run probes and repairs until ctx ends. It waits for the network's Ready, and may be called once.
func (p *Prober) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-p.net.ready:
	}
	pod, err := openProbePod(p.net.cfg.Families[0])
	if err != nil {
		return fmt.Errorf("set up the probe of the pod network: %w", err)
	}
	var upkeep sync.WaitGroup
	upkeep.Go(func() { p.upkeep(ctx, pod) })
	upkeep.Go(func() {
		if err := watchRouting(ctx, p.repairSoon); err != nil {
			p.net.log.Warn("deleted routes return only with the periodic repair", "err", err, "every", upkeepEvery)
		}
	})
	for round, pause := 0, suspectRound; ; round++ {
		select {
		case <-ctx.Done():
			upkeep.Wait()
			return pod.close()
		case <-time.After(pause):
		}
		p.follow(pod.family)
		unread := pod.drain(func(from netip.Addr, data []byte) { p.receive(round, from, data) })
		if pause = p.judge(round); pause == calmRound {
			pause = tick.Next(pause)
		}
		if err := errors.Join(unread, p.send(round, pod)); err != nil {
			p.net.log.Debug("probes count as lost", "err", err)
		}
	}
}

// follow makes this peer and the living ones that mirror probes the targets. One that was dead begins anew.
func (p *Prober) follow(f Family) {
	was := p.targets
	p.targets = map[netip.Addr]*target{}
	add := func(name string, at, machine netip.Addr) {
		if p.targets[at] = was[at]; was[at] == nil || was[at].name != name {
			p.targets[at] = &target{name: name}
		}
		p.targets[at].machine = machine
	}
	add(p.self, f.Own(), netip.Addr{})
	if peers := p.net.probed.Load(); peers != nil {
		for _, peer := range *peers {
			if peer.Hidden {
				peer.Endpoint = netip.Addr{}
			}
			if peer.Alive {
				add(peer.Name, probeAddress(peer.PodCIDRs[0]), peer.Endpoint)
			}
		}
	}
}

func (p *Prober) receive(round int, from netip.Addr, data []byte) {
	switch t := p.targets[from]; {
	case from == p.net.cfg.Families[0].DNS:
		p.unanswered.Store(0)
	case t == nil || len(data) == 0:
	case data[0] == kindProbe && len(data) >= 9:
		t.Answer(binary.BigEndian.Uint64(data[1:]))
		t.small = 0
	case data[0] == kindSmall:
		t.small, t.smallOut = t.small+1, t.smallOut-1
	case data[0] == kindReport:
		t.unreached, t.reported = strings.Fields(string(data[1:])), round
	}
}

// judge publishes the verdict, and returns the pause until the next round.
func (p *Prober) judge(round int) time.Duration {
	var v verdict
	var others []string
	pause, reports := calmRound, map[string][]string{}
	for _, t := range p.targets {
		if unreached := t.Judge(); t.name == p.self {
			v.losing, v.broken = t.Lost(1) > 0, unreached
		} else if others = append(others, t.name); unreached {
			v.unreached = append(v.unreached, t.name)
			v.passable = v.passable || t.machine.IsValid() && t.smallOut <= 1
			if t.small >= smallOnly {
				v.narrow = append(v.narrow, t.name)
			}
		}
		if t.Lost(3) == 3 { // the path may carry less than it did
			p.net.paths.learn(t.machine)
		}
		if round-t.reported < reportRounds {
			reports[t.name] = t.unreached
		}
		if t.Suspect() || len(reports[t.name]) > 0 {
			pause = suspectRound
		}
	}
	slices.Sort(others)
	slices.Sort(v.unreached)
	reports[p.self] = v.unreached
	v.detours = probe.Detours(p.self, others, reports)

	was := p.verdict.Swap(&v)
	if was.broken != v.broken || !slices.Equal(was.unreached, v.unreached) {
		p.net.log.Warn("the probes of the pod network have a new result", "unreached", v.unreached, "fault", p.Fault())
		p.changed()
	}
	if pause == suspectRound && round%int(calmRound/suspectRound) == 0 || v.losing && !was.losing ||
		!maps.Equal(was.detours, v.detours) {
		p.repairSoon()
	}
	return pause
}

// send sends the probes of a round, and tells the others whom this peer does not reach.
func (p *Prober) send(round int, pod *probePod) (err error) {
	turns, unreached := max(1, (len(p.targets)-1+perRound-1)/perRound), strings.Join(p.Unreached(), " ")
	if unreached != "" { // empty reports follow, so that both ends leave a detour together
		p.reportUntil = round + reportRounds
	}
	if round%dnsEvery == 0 && p.net.cfg.DNSPort != 0 {
		p.unanswered.Add(1)
		err = pod.send(pod.family.DNS, 53, make([]byte, 12)) // a bare header: it is refused before it counts as a question
	}
	for i, at := range slices.SortedFunc(maps.Keys(p.targets), netip.Addr.Compare) {
		t := p.targets[at]
		if t.name == p.self || t.Suspect() || i%turns == round%turns {
			suspect, number := t.Suspect(), t.Send()
			data := binary.BigEndian.AppendUint64([]byte{kindProbe}, number)
			if t.machine.IsValid() && (suspect || number%largeEvery == 0) {
				data = append(data, make([]byte, pod.room(int(p.net.mtu.Load()))-len(data))...)
			}
			err = errors.Join(err, pod.send(at, firstMirrorPort+round%mirrorPorts, data))
		}
		if t.machine.IsValid() && !p.Reaches(t.name) {
			err = errors.Join(err, pod.send(at, firstMirrorPort+round%mirrorPorts, []byte{kindSmall}))
			t.smallOut++
		} else {
			t.smallOut = 0
		}
		if t.name != p.self && round < p.reportUntil {
			err = errors.Join(err, pod.send(at, probePort, append([]byte{kindReport}, unreached...)))
		}
	}
	return err
}
