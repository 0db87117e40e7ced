package gate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/volume/journal"
)

// Conn is a connection of the daemon.
type Conn interface {
	io.ReadWriteCloser
	SetWriteDeadline(time.Time) error
}

// Order is what the daemon wants of a feed, until the next one.
type Order struct {
	// Acknowledged is the last barrier whose syncs may return.
	Acknowledged uint64
	// Hold is a number that stops all changes, and is answered by [journal.KindHeld]; 0: they go on.
	Hold uint64
	// Alone lets syncs return at once after the feed has ended.
	Alone bool
}

// Frame is the order as it is sent.
func (o Order) Frame() journal.Frame {
	payload, _ := binary.Append(nil, binary.LittleEndian, o) // its size is fixed
	return journal.NewFrame(journal.KindOrder, payload)
}

const (
	// Changes that no sync waits for are sent after flushAfter, or when there are flushSize bytes of them. The delay lets
	// a burst of small changes share one packet, and is short enough that a crash loses little more than what is in flight.
	flushAfter, flushSize = time.Millisecond, 128 << 10
	// stuck is how long changes wait for a daemon that does not read. Its own wait for a mirror is shorter.
	stuck = 10 * time.Second
)

// feed carries the changes of some volumes to the daemon, in one order.
type feed struct {
	gate    *Gate
	conn    Conn
	volumes []*Volume // sorted, so that holds lock them in one order

	acknowledged uint64 // guarded by the gate's mu

	mu       sync.Mutex // is held while conn is written
	unsent   []byte
	barriers uint64
	timer    *time.Timer
}

// feed serves a connection that has asked for one, until it ends.
func (g *Gate) feed(conn Conn, in *journal.Reader, names []string) {
	f := &feed{gate: g, conn: conn}
	f.timer = time.AfterFunc(stuck, func() { f.send(nil) })
	defer f.timer.Stop()
	f.mu.Lock() // the reply comes first
	err := f.attach(names)
	if g.reply(conn, err) != nil {
		conn.Close()
	}
	f.mu.Unlock()
	if err == nil {
		f.obey(in)
	}
	g.update(f.detach)
}

// attach takes the volumes from the feeds that they had.
func (f *feed) attach(names []string) error {
	f.gate.mu.Lock()
	defer f.gate.mu.Unlock()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		v := f.gate.volumes[name]
		if v == nil || v.closed {
			return fmt.Errorf("volume %s is not served", name)
		}
		f.volumes = append(f.volumes, v)
	}
	for _, v := range f.volumes {
		if v.feed != nil {
			v.feed.forsake()
		}
		v.feed, v.alone = f, false
		v.announce()
	}
	return nil
}

// detach ends the feed. Called with the gate's mu.
func (f *feed) detach() {
	f.conn.Close()
	for _, v := range f.volumes {
		if v.feed == f {
			v.feed = nil
			v.announce()
		}
	}
}

// forsake is detach for a feed whose last orders may not have been read. Called with the gate's mu.
func (f *feed) forsake() {
	for _, v := range f.volumes {
		v.alone = v.alone && v.feed != f
	}
	f.detach()
}

// abort ends a feed that lacks a change.
func (f *feed) abort() { f.gate.update(f.forsake) }

// obey follows the daemon's orders until the connection ends.
func (f *feed) obey(in *journal.Reader) {
	hold, release := uint64(0), make(chan struct{})
	defer func() { close(release) }()
	for {
		var o Order
		frame, err := in.Next()
		if err != nil {
			return
		} else if _, err := binary.Decode(frame.Payload(), binary.LittleEndian, &o); err != nil || frame.Kind() != journal.KindOrder {
			f.abort()
			return
		}
		f.gate.update(func() {
			f.acknowledged = o.Acknowledged
			for _, v := range f.volumes {
				if v.feed == f {
					v.alone = o.Alone
					v.announce()
				}
			}
		})
		if o.Hold != hold {
			close(release)
			if hold, release = o.Hold, make(chan struct{}); hold != 0 {
				go f.hold(hold, release)
			}
		}
	}
}

func (f *feed) hold(number uint64, release <-chan struct{}) {
	for _, v := range f.volumes {
		v.changing.Lock()
		defer v.changing.Unlock()
	}
	f.send(journal.Numbered(journal.KindHeld, number))
	<-release
}

// record adds a change.
func (f *feed) record(c *journal.Change) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first := len(f.unsent) == 0
	if f.unsent = c.Append(f.unsent); len(f.unsent) >= flushSize {
		f.flush()
	} else if first {
		f.timer.Reset(flushAfter)
	}
}

// barrier sends one after the changes so far, and returns its number.
func (f *feed) barrier() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.barriers++
	f.unsent = append(f.unsent, journal.Numbered(journal.KindBarrier, f.barriers)...)
	f.flush()
	return f.barriers
}

// send sends the changes so far, and then a frame.
func (f *feed) send(frame journal.Frame) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unsent = append(f.unsent, frame...)
	f.flush()
}

// flush is called with mu. If the daemon has ended, obey still reads its last order.
func (f *feed) flush() {
	if len(f.unsent) == 0 {
		return
	}
	_ = f.conn.SetWriteDeadline(time.Now().Add(stuck)) // it fails only if the write does
	if _, err := f.conn.Write(f.unsent); err != nil && !hungUp(err) {
		f.abort()
	}
	f.unsent = f.unsent[:0]
}

func hungUp(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.ErrClosedPipe)
}
