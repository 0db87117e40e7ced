package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// mirrored are the journals that this peer has of other peers' synchronous volumes.
type mirrored struct {
	job
	dirs     journalDirs
	store    *journal.Store
	trimmed  chan struct{} // wakes sweep
	sessions sync.WaitGroup

	mu     sync.Mutex
	life   context.Context // nil while the copier does not run
	unread error           // of the last attach
}

func newMirrored(j job) *mirrored {
	m := &mirrored{job: j, dirs: journalDirs{cfg: j.cfg}, trimmed: make(chan struct{}, 1)}
	m.store = journal.NewStore(journal.Space{Journal: m.dirs.room, Volume: m.roomFor})
	return m
}

// attach reads the journals of pools that have appeared, and forgets those of pools that have gone. It comes before each plan.
func (m *mirrored) attach() error {
	err := m.dirs.attach(m.store)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unread = err
	return err
}

// need fails unless the store has read all journals of some volumes.
func (m *mirrored) need(volumes ...string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range volumes {
		if !m.dirs.read(m.store, name) {
			return cmp.Or(m.unread, fmt.Errorf("the pool with volume %s cannot be used", name))
		}
	}
	return nil
}

// run takes sessions until ctx ends, and returns when they have.
func (m *mirrored) run(ctx context.Context) {
	m.mu.Lock()
	m.life = ctx
	m.mu.Unlock()
	m.sweep(ctx)
	m.mu.Lock()
	m.life = nil
	m.mu.Unlock()
	m.sessions.Wait()
}

// sweep deletes obsolete journal files after each trim, until ctx is done. It runs in its own goroutine so that a hung disk
// cannot block the copier's main loop.
func (m *mirrored) sweep(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.trimmed:
			if err := m.store.Sweep(); err != nil {
				m.cfg.Log.Warn("old journals are not deleted before the daemon restarts", "err", err)
			}
		}
	}
}

func headsOf(v *lifecycle.View) journal.Heads {
	heads := journal.Heads{}
	for name, l := range v.Local {
		if l.Head.Snapshot != "" {
			heads[name] = l.Head
		}
	}
	return heads
}

// describe sets [lifecycle.Local.Changes] of the volumes that this peer is to go on with, and of kept data. A directory
// that cannot be read may have changes: the replay then fails, and says so.
func (m *mirrored) describe(v *lifecycle.View) {
	heads := sync.OnceValue(func() journal.Heads { return headsOf(v) })
	has := func(name string) bool { return !m.store.Unused() && m.store.Has(heads(), name) }
	for name, l := range v.Local {
		if l.Kept != nil && !l.Writable {
			l.Changes = !l.About.Local && !m.dirs.read(m.store, name) || has(name)
			v.Local[name] = l
		}
	}
	for i := range v.Records {
		r := &v.Records[i]
		if l, exists := v.Local[r.Name]; exists && r.Primary() == v.Self && !l.Writable {
			l.Changes = r.Synchronous != "" && !m.dirs.read(m.store, r.Name) || has(r.Name)
			v.Local[r.Name] = l
		}
	}
}

// trim tells the store of this peer's heads. A replica that is kept data keeps its journal, which is replayed for each read
// or restore.
func (m *mirrored) trim() {
	if m.store.Unused() {
		return
	}
	var heads journal.Heads
	synced, needed := false, map[string]bool{}
	m.inspect(func(v *lifecycle.View) {
		heads, synced = headsOf(v), v.Synced
		for _, r := range v.Records {
			needed[r.Name] = !r.Ending && (r.Primary() == v.Self || slices.Contains(r.Copies, v.Self))
		}
	})
	m.store.Trim(heads, func(name string) bool { _, has := heads[name]; return synced && !has && !needed[name] })
	select {
	case m.trimmed <- struct{}{}:
	default:
	}
}

// replay implements [ledger.Disk].
func (m *mirrored) replay(ctx context.Context, name, dir string) error {
	if err := m.need(name); err != nil {
		return err
	}
	var heads journal.Heads
	m.inspect(func(v *lifecycle.View) { heads = headsOf(v) })
	return cmp.Or(m.store.Replay(ctx, heads, name, dir), m.need(name)) // its pool may have gone meanwhile
}

// receive is the other end of [remote.connect]. It returns an error only if it has not answered.
func (m *mirrored) receive(w http.ResponseWriter, r *http.Request) error {
	volumes := r.URL.Query()["volume"]
	if r.Header.Get("Upgrade") != journalProtocol || len(volumes) == 0 {
		return errors.New("a journal needs volumes, and an upgrade to " + journalProtocol)
	}
	for _, name := range volumes {
		if err := m.soon(r.Context(), func(v *lifecycle.View) error { return lifecycle.Receivable(v, name) }); err != nil {
			return err
		}
	}
	if err := m.need(volumes...); err != nil { // a new segment must be numbered after all that the volumes have
		return err
	}
	dir := m.dirs.ofGroup(volumes)
	err := m.store.Admits(dir, volumes)
	if errors.Is(err, syscall.ENOSPC) { // so that another peer gets the copy
		m.remember(func(memory lifecycle.Memories) { memory.Of(volumes[0]).NoRoom = m.now() })
		m.Changed()
	}
	if err != nil {
		return err
	}
	life := m.enter()
	if life == nil {
		return errors.New("this peer is being stopped")
	}
	defer m.sessions.Done()
	conn, _, err := http.NewResponseController(w).Hijack() // the primary sends nothing before the answer
	if err != nil {
		return err
	}
	defer context.AfterFunc(life, func() { conn.Close() })()
	defer m.Changed()
	err = m.store.Receive(conn, dir, volumes, func() error {
		if m.dirs.ofGroup(volumes) != dir {
			return errors.New("a replica has just begun to move to another pool")
		}
		m.Changed() // the store needs the heads
		_, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+journalProtocol+"\r\n\r\n")
		return errors.Join(err, conn.SetDeadline(time.Time{}))
	})
	m.cfg.Log.Debug("the journal of volumes has ended", "volumes", volumes, "err", err)
	return nil
}

// enter counts a session, and returns for how long it may last; nil: not at all.
func (m *mirrored) enter() context.Context {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.life != nil {
		m.sessions.Add(1)
	}
	return m.life
}
