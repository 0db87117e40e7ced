// Package machine is a simulated [peer.Machine]: a board with a network device, a disk, a container engine and a
// freezer, which outlive the daemons that run on it. It needs no root, and waits only in virtual time.
//
// Its disk is a real directory. Containers are Go functions.
package machine

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/test/sim/internal/lan"
	"github.com/rundigitalplatform/rookery/test/sim/internal/syncs"
)

// Config is what a machine is made of; all of it is required.
type Config struct {
	Name     string
	Dir      string // is its disk
	Synced   syncs.Copies
	Port     *lan.Port
	Programs map[string]Program // by the names of their images, which the machine has
	Log      *slog.Logger
}

// Machine is switched on when it is new. Its methods may be called concurrently.
type Machine struct {
	cfg Config
	*Disk
	engine  *engine
	folders folderList

	boots  atomic.Int32
	kernel atomic.Pointer[kernel] // of the last boot
}

// kernel is what a boot ends.
type kernel struct {
	id       string
	clock    *clock
	freezer  *freezer
	mounts   *mountTable
	packets  *packets
	journals *journalSocket
}

// New returns a machine with an empty disk. The caller runs [Disk.WriteBack].
func New(cfg Config) (*Machine, error) {
	disk, err := newDisk(cfg.Dir, cfg.Synced)
	if err != nil {
		return nil, err
	}
	m := &Machine{cfg: cfg, Disk: disk}
	m.engine = newEngine(m)
	m.PowerOn()
	return m, nil
}

// PowerOn boots a machine that is off.
func (m *Machine) PowerOn() {
	k := &kernel{id: fmt.Sprintf("%s-boot-%d", m.cfg.Name, m.boots.Add(1)), clock: newClock()}
	k.freezer, k.packets = newFreezer(k.clock, m.engine, m.cfg.Log), newPackets(m.cfg.Port)
	k.journals = &journalSocket{machine: m}
	k.mounts = &mountTable{machine: m, freezer: k.freezer, journals: k.journals}
	m.kernel.Store(k)
	m.cfg.Port.SetPower(true)
}

// PowerOff ends all containers, mounts and connections at once. Ending the daemon is the caller's part.
func (m *Machine) PowerOff() {
	m.cfg.Port.SetPower(false)
	k := m.kernel.Load()
	k.freezer.halt()
	k.mounts.unmountAll()
	m.engine.Reboot()
	m.KillJournal()
}

// Process is a daemon's hold on the machine.
type Process struct {
	peer.Machine
	stack  *lan.Stack
	ended  atomic.Bool
	gate   gate
	system *systemOf
}

// Start returns the hold of a daemon that starts.
func (m *Machine) Start() *Process {
	k, p := m.kernel.Load(), &Process{stack: m.cfg.Port.Process()}
	p.system = &systemOf{kernel: k, disk: m.Disk}
	p.Machine = peer.Machine{
		System: p.system, Sockets: p.stack, Runtime: newRuntime(m.engine, p), Disks: disksOf{m.Disk, p},
		Mounts: mountsOf{k.mounts, p}, Packets: packetsOf{k.packets, p}, Freezer: freezerOf{k.freezer, p},
		Metrics: prometheus.NewRegistry(),
	}
	return p
}

// End is the end of the process. Its goroutines cannot be killed, so from now on their calls fail and change nothing.
func (p *Process) End() {
	p.ended.Store(true)
	p.stack.End()
	p.Continue()
}

// Stall is SIGSTOP, as far as goroutines allow. Their timers go on, but they hear and say nothing, and get no further
// than their next call to the machine.
func (p *Process) Stall() {
	p.gate.shut()
	p.stack.SetStalled(true)
}

// Continue is SIGCONT.
func (p *Process) Continue() {
	p.stack.SetStalled(false)
	p.gate.open()
}

// errEnded is what the goroutines of a dead daemon get.
var errEnded = errors.New("the process has ended")

// do changes the machine, unless the process has ended.
func (p *Process) do(change func() error) error {
	p.gate.pass()
	if p.ended.Load() {
		return errEnded
	}
	return change()
}

// call is [Process.do] with a result.
func call[T any](p *Process, change func() (T, error)) (result T, err error) {
	p.gate.pass()
	if p.ended.Load() {
		return result, errEnded
	}
	return change()
}
