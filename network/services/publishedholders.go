package services

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/listening"
)

// restartTime is how long a port stays with a program that has closed it: it may be restarting.
const restartTime = 10 * time.Second

// Unserved is a published port that a program of this machine has, and keeps.
type Unserved struct {
	// Holder has the program, the part of the port that it has, and the Service that publishes it.
	published.Holder
	// Passing: the socket is most likely a client's, see [published.Port.Passing].
	Passing bool
}

// holders follows which programs listen at published ports. Its methods may be called concurrently.
type holders struct {
	cfg     Config
	sockets func() ([]listening.Socket, error)
	owners  func([]listening.Socket) map[uint64]listening.Owner

	mu    sync.Mutex
	known map[uint64]listening.Owner     // by inode: finding one is what costs
	seen  map[published.Holder]time.Time // when last
	held  []Unserved
}

// programs are those that listen at some of the ports now.
func (h *holders) programs(ports []published.Port) (all []published.Holder, err error) {
	if len(ports) == 0 {
		return nil, nil
	}
	sockets, err := h.sockets()
	if err != nil {
		return nil, err
	}
	sockets = slices.DeleteFunc(sockets, func(s listening.Socket) bool {
		_, wanted := s.Port.OverlapAny(ports)
		return !wanted || slices.ContainsFunc(h.cfg.Families, func(f Self) bool { return f.ServiceCIDR.Contains(s.Port.Addr) })
	})
	owners := h.ownersOf(sockets)
	for _, s := range sockets {
		owner := owners[s.Inode]
		if !owner.Self || s.Port.Protocol != corev1.ProtocolTCP || !slices.Contains(h.cfg.Publishing.Yielded, s.Port.First) {
			all = append(all, published.Holder{Port: s.Port, Program: owner.Program})
		}
	}
	slices.SortFunc(all, compareHolders)
	// A program that has a port at "::" often has it at 0.0.0.0 too, which is the next in this order.
	return slices.CompactFunc(all, func(a, b published.Holder) bool {
		if a.Port.Everywhere() && b.Port.Everywhere() {
			a.Port.Addr = b.Port.Addr
		}
		return a == b
	}), nil
}

func (h *holders) ownersOf(sockets []listening.Socket) map[uint64]listening.Owner {
	h.mu.Lock()
	known := h.known
	h.mu.Unlock()
	owners, unknown := map[uint64]listening.Owner{}, []listening.Socket(nil)
	for _, s := range sockets {
		if owner, ok := known[s.Inode]; ok {
			owners[s.Inode] = owner
		} else {
			unknown = append(unknown, s)
		}
	}
	maps.Copy(owners, h.owners(unknown))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.known = owners
	return owners
}

// look returns what programs have of the publications' ports, or had a moment ago, and whether the last look differed.
func (h *holders) look(all []publication, now time.Time) (held []Unserved, changed bool, err error) {
	var ports []published.Port
	for _, pub := range all {
		ports = append(ports, pub.ports...)
	}
	programs, err := h.programs(ports)
	if err != nil {
		return nil, false, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.seen == nil {
		h.seen = map[published.Holder]time.Time{}
	}
	maps.DeleteFunc(h.seen, func(_ published.Holder, at time.Time) bool { return now.Sub(at) > restartTime })
	for _, program := range programs {
		h.seen[program] = now
	}
	for _, program := range slices.SortedFunc(maps.Keys(h.seen), compareHolders) {
		held = append(held, unservedBy(program, all)...)
	}
	changed, h.held = !slices.Equal(h.held, held), held
	return held, changed, nil
}

func unservedBy(program published.Holder, all []publication) (held []Unserved) {
	for _, pub := range all {
		for _, port := range pub.ports {
			if both, ok := port.Overlap(program.Port); ok {
				held = append(held, Unserved{Passing: port.Passing(both), Holder: published.Holder{
					Port: both, Program: program.Program, Namespace: pub.svc.Namespace, Service: pub.svc.Name,
				}})
			}
		}
	}
	return held
}

func (h *holders) last() []Unserved {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.held)
}

func compareHolders(a, b published.Holder) int {
	return cmp.Or(cmp.Compare(a.Port.First, b.Port.First), cmp.Compare(a.Port.Protocol, b.Port.Protocol),
		a.Port.Addr.Compare(b.Port.Addr), cmp.Compare(a.Program, b.Program))
}
