package machine

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/test/sim/internal/lan"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/journal"
	journalgate "github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/journal/relay"
)

// ErrNoJournal is what a call on a synchronous volume gets after the journal process was killed.
var ErrNoJournal = errors.New("the journal process has died")

// journalProcess runs the real gate, and outlives daemons. In place of FUSE, a mount is a symbolic link to the volume's
// files, and a [Directory] that is opened through it passes its writes to the gate.
type journalProcess struct {
	gate    *journalgate.Gate
	stack   *lan.Stack
	ctx     context.Context // ends with it
	end     context.CancelFunc
	volumes sync.Map // by the paths of their mounts
}

// journalSocket is where the journal process of a boot is reached.
type journalSocket struct {
	machine *Machine
	refused atomic.Bool // no process starts

	mu   sync.Mutex
	last *journalProcess // nil: none was started
}

// process returns the one that runs, or else nil unless it is to start one.
func (s *journalSocket) process(start bool) *journalProcess {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil && s.last.ctx.Err() == nil {
		return s.last
	} else if !start {
		return nil
	}
	p := &journalProcess{stack: s.machine.cfg.Port.Process()}
	p.ctx, p.end = context.WithCancel(context.Background())
	p.gate, s.last = journalgate.New(filepath.Join(s.machine.cfg.Dir, "journals"), p.mount, p.exit), p
	return p
}

func (p *journalProcess) exit() {
	p.end()
	p.stack.End()
}

// KillJournal ends the journal process, and tells whether one has run.
func (m *Machine) KillJournal() bool {
	p := m.kernel.Load().journals.process(false)
	if p == nil {
		return false
	}
	p.exit()
	for _, v := range p.volumes.Range {
		_ = v.(*journalgate.Volume).Close() // as the kernel closes its files
	}
	return true
}

// mount implements [journalgate.Mounter].
func (p *journalProcess) mount(v *journalgate.Volume, at string) (func() error, error) {
	top, err := v.Tree.Open(".", unix.O_PATH)
	if err != nil {
		return nil, err
	}
	defer unix.Close(top)
	dir, err := os.Readlink(beneath.Self(top))
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(at), 0o700), os.Symlink(dir, at)); err != nil {
		return nil, err
	}
	p.volumes.Store(at, v)
	return func() error { p.volumes.Delete(at); return os.Remove(at) }, nil
}

// RefuseJournals keeps the journal process from starting until the next boot.
func (m *Machine) RefuseJournals() { m.kernel.Load().journals.refused.Store(true) }

// gateOf implements [relay.Gate].
type gateOf struct {
	socket *journalSocket
	daemon *Process
}

func (m mountsOf) Gate() relay.Gate { return gateOf{m.journals, m.process} }

func (gateOf) Available() bool { return true }

func (g gateOf) Dial(start bool) (net.Conn, error) {
	return call(g.daemon, func() (net.Conn, error) {
		if start && g.socket.refused.Load() {
			return nil, os.ErrPermission
		}
		p := g.socket.process(start)
		if p == nil {
			return nil, journalgate.ErrNotRunning
		}
		ours, theirs := g.daemon.stack.Pair(p.stack)
		go p.gate.Serve(theirs)
		return ours, nil
	})
}

// served is a mount of the journal process, as a program has it.
type served struct {
	process *journalProcess
	volume  *journalgate.Volume
	killed  <-chan struct{} // the program
}

// open opens the directory to which a path leads, for a program that may be killed.
func (s *journalSocket) open(path string, killed <-chan struct{}) (*Directory, error) {
	served, err := s.find(path, killed)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(path)
	return &Directory{root, served}, err
}

// find returns the mount to which a path leads; nil: it leads to none.
func (s *journalSocket) find(path string, killed <-chan struct{}) (*served, error) {
	for !journalgate.IsMount(path) {
		if path, _ = os.Readlink(path); path == "" {
			return nil, nil
		}
	}
	if p := s.process(false); p != nil {
		if v, is := p.volumes.Load(path); is {
			return &served{p, v.(*journalgate.Volume), killed}, nil
		}
	}
	return nil, ErrNoJournal
}

// alive is the error of a call, unless the process has died before it could answer.
func (s *served) alive(err error) error {
	if s.process.ctx.Err() != nil {
		return ErrNoJournal
	}
	return err
}

// append is [Directory.Append], as volume/fuse/journalfs would pass it on.
func (s *served) append(d *Directory, name string, data []byte) error {
	err := s.volume.Change(func(apply journalgate.Maker) error {
		select {
		case <-s.killed:
			return unix.EINTR
		default:
		}
		if _, err := d.root.Stat(name); errors.Is(err, fs.ErrNotExist) {
			created := journal.Change{Op: journal.Create, Path: name, Attr: journal.Attr{Mode: unix.S_IFREG | 0o644}}
			if err := apply(&created, journal.NoFile); err != nil {
				return err
			}
		}
		return d.extend(name, func(_ *os.File, size int64) error {
			return apply(&journal.Change{Op: journal.Write, Path: name, Offset: size, Data: data}, journal.NoFile)
		})
	})
	if err == nil {
		err = s.volume.Sync().Wait(s.killed)
	}
	return s.alive(err)
}
