package machine

import (
	"errors"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/volume/bindmount"
	journalgate "github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// ErrWaits says that a write to a folder would not return now: the folder is paused, or its volume is not mounted on it.
var ErrWaits = errors.New("the write waits")

// mountTable has the bind mounts of live folders. A mount can be taken away unless [Machine.HoldFolders] says otherwise.
type mountTable struct {
	machine  *Machine
	freezer  *freezer
	journals *journalSocket

	mu      sync.Mutex
	anchors []*anchor
	held    bool
}

// HoldFolders sets whether a program has a file open for writing in each live folder.
func (m *Machine) HoldFolders(held bool) {
	t := m.kernel.Load().mounts
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held = held
}

type anchor struct {
	handle  *bindmount.Anchor
	dir     *Directory
	path    string        // on which it is shown; "": none
	removed chan struct{} // ends a sync that waits
}

func (a *anchor) remove() {
	close(a.removed)
	a.dir.close()
}

// Folder returns what a program that opens a live folder gets now, or [ErrWaits]. It must be used at once.
func (m *Machine) Folder(path string) (*Directory, error) {
	t := m.kernel.Load().mounts
	pause, err := t.freezer.FolderPause()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.anchors {
		paused := slices.ContainsFunc(pause.Folders, func(f fence.Folder) bool { return f.Name == a.handle.Folder })
		if a.path == path && !paused && m.snapshots.Load() == 0 {
			return a.dir, err
		}
	}
	return nil, ErrWaits
}

func (t *mountTable) unmountAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.anchors {
		a.remove()
	}
	t.anchors = nil
}

// mountsOf implements peer.Mounts.
type mountsOf struct {
	*mountTable
	process *Process
}

// with calls f for an anchor, unless that is gone.
func (m mountsOf) with(handle *bindmount.Anchor, f func(*anchor) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.IndexFunc(m.anchors, func(a *anchor) bool { return a.handle.Folder == handle.Folder })
	if i < 0 {
		return nil
	}
	return m.process.do(func() error { return f(m.anchors[i]) })
}

func (m mountsOf) List(string) (all []*bindmount.Anchor, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.anchors {
		all = append(all, a.handle)
	}
	return all, nil
}

func (m mountsOf) Anchor(_, folder, volume, dir string) (*bindmount.Anchor, error) {
	a := &anchor{handle: &bindmount.Anchor{Folder: folder, Volume: volume}, removed: make(chan struct{})}
	err := m.process.do(func() (err error) {
		a.dir, err = m.journals.open(dir, a.removed)
		return err
	})
	if err != nil {
		return nil, err
	} else if a.dir.Journaled() {
		a.handle.Journal = dir
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.anchors = append(m.anchors, a)
	return a.handle, nil
}

func (m mountsOf) Is(handle *bindmount.Anchor, dir string) (same bool, err error) {
	err = m.with(handle, func(a *anchor) error {
		ours, err1 := a.dir.root.Stat(".")
		theirs, err2 := os.Stat(dir)
		same = os.SameFile(ours, theirs) && (a.handle.Journal == dir || a.handle.Journal == "" && !journalgate.IsMount(dir))
		return errors.Join(err1, err2)
	})
	return same, err
}

func (m mountsOf) Show(handle *bindmount.Anchor, path, _ string) error {
	return m.with(handle, func(a *anchor) error { a.path = path; return nil })
}

func (m mountsOf) Hide(handle *bindmount.Anchor) error { return m.Show(handle, "", "") }
func (mountsOf) Signal(int, unix.Signal) error         { return unix.ESRCH }

func (m mountsOf) CheckUnused(*bindmount.Anchor) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.held {
		return bindmount.InUse{{Name: "editor", PID: 2, Writes: true}}
	}
	return nil
}

func (m mountsOf) Recall(handle *bindmount.Anchor) error {
	if err := m.CheckUnused(handle); err != nil {
		return err
	}
	return m.Hide(handle)
}

func (m mountsOf) EndWrites(handle *bindmount.Anchor) (read bool, err error) {
	return false, m.Recall(handle)
}

func (m mountsOf) Remove(handle *bindmount.Anchor) error {
	return m.with(handle, func(a *anchor) error {
		a.remove()
		m.anchors = slices.DeleteFunc(m.anchors, func(other *anchor) bool { return other == a })
		return nil
	})
}
