package mounts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/bindmount"
)

// Binder bind-mounts the volumes whose primary is this peer on its live folders, and takes them back when they have to
// move or be replaced. The mounts outlive the daemon. Its methods may be called concurrently.
type Binder struct {
	server *Server
	runDir string
	events record.EventRecorder
	locked func(claims ...string) bool
	table  Table

	mu        sync.Mutex
	folders   map[string]*binding // by NAMESPACE_CLAIM
	departed  time.Time
	powersOff bool // with that departure
}

// NewBinder adopts the mounts of an earlier daemon. The copier has to know of them before its first plan. locked tells
// whether an operation has one of some claims.
func NewBinder(server *Server, runDir string, events record.EventRecorder, locked func(...string) bool) (*Binder, error) {
	b := &Binder{server: server, runDir: runDir, events: events, locked: locked, folders: map[string]*binding{}}
	b.table = server.cfg.Table
	anchors, err := b.table.List(runDir)
	for _, a := range anchors {
		namespace, claim, _ := strings.Cut(a.Folder, "_")
		one := b.of(folder.Entry{Namespace: namespace, Claim: claim})
		one.anchor.Store(a)
		one.exposed = true
	}
	return b, err
}

func (b *Binder) of(e folder.Entry) *binding {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.folders[e.Key()] == nil {
		b.folders[e.Key()] = &binding{Binder: b, claim: folder.Entry{Namespace: e.Namespace, Claim: e.Claim}}
	}
	return b.folders[e.Key()]
}

func (b *Binder) all() []*binding {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.folders))
}

// Run follows the volumes until ctx ends. It has a timer only while a folder waits for something.
func (b *Binder) Run(ctx context.Context) error {
	var steps sync.WaitGroup
	defer steps.Wait()
	for backoff.Sleep(ctx, look) {
		news, again := b.server.cfg.Copier.News(), false
		for _, one := range b.all() {
			if !one.busy.TryLock() {
				again = true
			} else if decideBind(one.facts()) == stepRest {
				one.note(nil)
				again = again || one.request.Load() != nil
				one.busy.Unlock()
			} else {
				again = true
				steps.Go(func() { defer one.busy.Unlock(); one.step(ctx) })
			}
		}
		if !again {
			select {
			case <-news:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// Volumes are those whose files programs of the machine may have, sorted. It does not block.
func (b *Binder) Volumes() (names []string) {
	for _, one := range b.all() {
		if a := one.anchor.Load(); a != nil {
			names = append(names, a.Volume)
		}
	}
	slices.Sort(names)
	return names
}

// Exposed returns those of [Binder.Volumes] whose files programs may open other than through a journal, and those among them
// whose folder could not be cleared. It does not block.
func (b *Binder) Exposed() (all, occupied []string) {
	for _, one := range b.all() {
		if a := one.anchor.Load(); a != nil && a.Journal == "" && !one.cleared.Load() {
			if all = append(all, a.Volume); one.occupied.Load() {
				occupied = append(occupied, a.Volume)
			}
		}
	}
	return all, occupied
}

// Show has the volume mounted on top of a folder's FUSE mount: now if it can be, and whenever it comes to this peer.
// changed is called when that mount comes or goes. It must not block.
func (b *Binder) Show(e folder.Entry, changed func()) {
	one := b.of(e)
	one.busy.Lock()
	defer one.busy.Unlock()
	one.path, one.changed = e.Path, changed
	// Somebody may have unmounted it. The step below repeats a failure, and notes it.
	one.shown = one.shown && b.table.Show(one.anchor.Load(), e.Path, e.Source()) == nil
	if decideBind(one.facts()) == stepBind {
		one.step(b.server.life)
		b.server.cfg.Copier.Changed()
	}
}

// Hide undoes [Binder.Show]. Files that are open stay the volume's.
func (b *Binder) Hide(e folder.Entry) error {
	one := b.of(e)
	one.busy.Lock()
	defer one.busy.Unlock()
	one.path = ""
	return one.hide()
}

// Release is [Binder.Hide] for a folder without pods, after which only its FUSE mount can change the volume. It fails
// while a program has a file open for writing.
func (b *Binder) Release(ctx context.Context, e folder.Entry) error {
	one := b.of(e)
	one.busy.Lock()
	defer one.busy.Unlock()
	one.path = ""
	for began := time.Now(); ; {
		err := one.recall(ctx, b.table.EndWrites)
		limit := notice
		if errors.Is(err, errPods) { // they have ended for the API, so they are about to end here
			limit = patience
		}
		if err == nil || time.Since(began) > limit || !backoff.Sleep(ctx, look) {
			if errors.As(err, new(bindmount.InUse)) {
				return fmt.Errorf("%w: end that, or close its files", err)
			}
			return err
		}
	}
}

// departureTime is for how long nothing is bound after [Binder.Depart]. A shutdown that takes longer was called off.
const departureTime = 2 * time.Minute

// Depart is for a peer that stops, and has ended its pods. It takes the volumes back, so that their copies get all that
// was written, and waits a few seconds for that. It ends a program that writes only if the machine powers off.
func (b *Binder) Depart(ctx context.Context, powersOff bool) {
	b.mu.Lock()
	b.departed, b.powersOff = time.Now(), powersOff
	b.mu.Unlock()
	b.server.cfg.Copier.Changed()
	b.server.cfg.Lease().Wanted() // see [Binder.Bound]
	ctx, cancel := context.WithTimeout(ctx, notice+time.Second)
	defer cancel()
	for len(b.Volumes()) > 0 && backoff.Sleep(ctx, look/4) {
	}
}

func (b *Binder) departure() (departing, powersOff bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	departing = time.Since(b.departed) < departureTime
	return departing, departing && b.powersOff
}

// Problems are the folders whose volumes cannot be bound or taken back.
func (b *Binder) Problems() (all []adminwire.Problem) {
	for _, one := range b.all() {
		err, asked := one.failure.Load(), one.request.Load()
		if err == nil && asked != nil && asked.refusal != nil {
			err = &asked.refusal
		} else if err == nil {
			continue
		}
		p := adminwire.OnPeer(b.server.cfg.Self, "folder/"+one.name()+"/bind", adminwire.Warning,
			fmt.Sprintf("the folder of claim %s %v", one.shownName(), *err), "remove the cause; it is retried automatically")
		if p.Early, p.Patience = adminwire.Hidden, 2*patience; errors.As(*err, new(bindmount.InUse)) {
			p.Early, p.Do = "", "end that, or close its files"
			if asked != nil {
				p.Do += "; `rookery operations` shows what waits"
			}
		}
		all = append(all, p)
	}
	return all
}
