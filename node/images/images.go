// Package images looks after the images of a peer: it pulls them, at most so many at
// a time and each once for all who wait for it, remembers who may use what was
// pulled with a login and which image each workload last ran, copies that from
// other peers, and frees their space when the disk fills up.
//
// What was loaded by hand is not its business: it is everybody's and is never taken.
// Pull policies, backoff and what the user is told are package node's, which calls it.
package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/decompress"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Engine is what a manager needs of the runtime.
type Engine interface {
	Image(ctx context.Context, ref string) (runtime.Image, error)
	Images(ctx context.Context) ([]runtime.Image, error)
	PullImage(ctx context.Context, ref string, auth *runtime.RegistryAuth) (runtime.Image, error)
	RemoveImage(ctx context.Context, id string) error
	LoadImage(ctx context.Context, archive io.Reader) ([]string, error)
}

// Disk is the file system of the images, in bytes.
type Disk struct{ Total, Free int64 }

// Config is what a manager needs. It is copied.
type Config struct {
	Engine Engine
	// Sources has the images of other peers; nil: each image comes from its registry.
	Sources Sources
	// File is where the manager remembers what it pulled.
	File string
	// Disk measures where images are kept.
	Disk func() (Disk, error)
	// Named are the images that pods bound here name; they are not removed.
	Named func() []string
	// Ahead are the uses whose images this peer keeps for pods that may come, true for those that pull always. Only
	// [Manager.ReclaimCopies] removes them. nil: none.
	Ahead func() map[Use]bool
	// Mounted is the id of the image that a pod of this peer has for ref; empty if there is none. It may be nil.
	Mounted func(podUID, ref string) string
	// EvictAt is at how few free bytes of a disk of that size pods are evicted. nil: never.
	EvictAt func(total int64) int64
	// Changed is called when List may have changed. nil: nobody wants to know.
	Changed func()
	// Short is called when the disk stays too full because no more can be removed. nil: only the log tells.
	Short  func(message string)
	Policy Policy
	Logger *slog.Logger
}

// Policy is set by the user.
type Policy struct {
	// MaxPulls at once; 1: one after the other; 0: 3, for more would share the same uplink
	// and the same SD card.
	MaxPulls int
	// High and Low are percent of the disk: at High images are removed until Low. 0: 85
	// and 80, as in kubelet, but with a High of 0 none is removed while 4 GiB are free. A High of 100 turns that off.
	High, Low int
	// MinAge is how long an image is kept after it was pulled or last used; 0: 2 min, as in kubelet.
	MinAge time.Duration
	// MaxAge is after which time without use an image is removed, however full the disk is; 0: never.
	MaxAge time.Duration
	// Pinned are names of images that are never removed; a * stands for any characters.
	Pinned []string
	// NoCopies: this peer copies no images ahead for the pods of other peers.
	NoCopies bool
	// CopyRate is at how many bytes a second it copies them; 0: 5 MiB, under half of a link of 100 Mbit/s.
	CopyRate int64
	// CheckEvery is how often this peer, while it leads, asks registries whether tags have moved; 0: never.
	CheckEvery time.Duration

	capped bool // High is the default
}

// WithDefaults is the policy with its zero fields filled in, or why it makes no sense.
func (p Policy) WithDefaults() (Policy, error) {
	if p.MaxPulls == 0 {
		p.MaxPulls = 3
	}
	if p.High == 0 {
		p.High, p.capped = 85, true
	}
	if p.Low == 0 {
		p.Low = min(defaultLow, p.High)
	}
	if p.MinAge == 0 {
		p.MinAge = 2 * time.Minute
	}
	if p.CopyRate == 0 {
		p.CopyRate = 5 << 20
	}
	switch {
	case p.CopyRate < 0:
		return p, errors.New("the rate at which images are copied is negative")
	case p.MaxPulls < 0:
		return p, fmt.Errorf("%d pulls at once: it has to be at least 1", p.MaxPulls)
	case p.High < 0 || p.High > 100 || p.Low < 0 || p.Low > p.High:
		return p, fmt.Errorf("images are removed at %d %% until %d %%: they have to be percent, the second not above the first", p.High, p.Low)
	case p.MinAge < 0 || p.MaxAge < 0:
		return p, errors.New("the age of an image is negative")
	case p.MaxAge > 0 && p.MaxAge < p.MinAge:
		return p, fmt.Errorf("images are removed after %s without use, and kept for %s: the first has to be longer", p.MaxAge, p.MinAge)
	}
	return p, nil
}

// Manager looks after the images of one peer. All methods may be called concurrently.
type Manager struct {
	cfg    Config
	slots  chan struct{}  // a token for each pull that may run
	saving sync.Mutex     // held while File is written
	left   map[string]int // pulls that the last daemon ended in, by reference; of recover alone
	// remembered are the images that workloads had last run when the last daemon ended.
	remembered []string

	mu      sync.Mutex
	book    book
	seen    map[string]seen // by reference
	flights map[string]*flight
	list    []runtime.Image
	since   time.Time // when Run began
	short   bool      // the last collection did not free enough
	copying
}

// copying is what a manager knows for copies, under its mu.
type copying struct {
	listed   bool                 // the engine has told once what is here
	silent   map[string]time.Time // registries, and when they did not answer
	loads    map[string]time.Time // when images were loaded by hand, by id; only the recent ones
	arriving []string             // ids of images that are being copied
	arrivals int                  // how many of those have ended
	held     time.Time            // no copy is made before
}

type seen struct {
	runtime.Image
	at time.Time
}

// New reads what a former manager remembered. It has no other effect.
func New(cfg Config) (*Manager, error) {
	var err error
	if cfg.Policy, err = cfg.Policy.WithDefaults(); err != nil {
		return nil, fmt.Errorf("configure images: %w", err)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	m := &Manager{cfg: cfg, slots: make(chan struct{}, cfg.Policy.MaxPulls), seen: map[string]seen{}, flights: map[string]*flight{}}
	m.silent, m.loads = map[string]time.Time{}, map[string]time.Time{}
	if m.book, err = readBook(cfg.File); err != nil {
		// Images that were pulled count as loaded by hand then: that takes space, but no image away.
		cfg.Logger.Warn("what was pulled is forgotten", "err", err)
	}
	m.left = maps.Clone(m.book.Pulling)
	for _, r := range m.book.Runs {
		m.remembered = append(m.remembered, r.ID, r.Image)
	}
	return m, nil
}

// callTimeout bounds a call of the engine other than a pull or a load: an engine that hangs
// must not hold up the agent, which has pods to evict from a full disk.
const callTimeout = 2 * time.Minute

// fresh is for how long what the engine said of a local image is taken for true: so
// it is not asked by every replica that starts.
const fresh = 5 * time.Second

// Lookup returns a local image by its reference, runtime.ErrNotFound if it is not here.
func (m *Manager) Lookup(ctx context.Context, ref string) (runtime.Image, error) {
	m.mu.Lock()
	have, ok := m.seen[ref]
	m.mu.Unlock()
	if ok && time.Since(have.at) < fresh {
		return have.Image, nil
	}
	image, err := m.image(ctx, ref)
	m.mu.Lock()
	defer m.mu.Unlock()
	for ref, s := range m.seen {
		if time.Since(s.at) >= fresh {
			delete(m.seen, ref)
		}
	}
	if err == nil {
		m.seen[ref] = seen{image, time.Now()}
		m.book.use(image.ID, time.Now())
	}
	return image, err
}

// Forget makes the next Lookup ask the engine.
func (m *Manager) Forget(ref string) {
	m.mu.Lock()
	delete(m.seen, ref)
	m.mu.Unlock()
}

// Load reads an archive that a person brought, and returns the names it had. Its image is
// from then on everybody's and stays. The archive may be compressed, by gzip, zstd, xz or bzip2; Podman itself takes only plain ones.
func (m *Manager) Load(ctx context.Context, archive io.Reader) ([]string, error) {
	plain, _, err := decompress.Reader(archive)
	if err != nil {
		return nil, fmt.Errorf("decompress the archive: %w", err)
	}
	ctx, refuse := context.WithCancelCause(ctx)
	defer refuse(nil)
	names, digests, err := m.load(ctx, m.whileItFits(plain, refuse))
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return m.noteLoaded(ctx, names, digests)
}

// Adopt has an image that the engine has just made count as loaded by hand.
func (m *Manager) Adopt(ctx context.Context, id string) error {
	image, err := m.cfg.Engine.Image(ctx, id)
	if err == nil {
		_, err = m.noteLoaded(ctx, image.Names, manifests{})
	}
	return err
}

func (m *Manager) noteLoaded(ctx context.Context, names []string, digests manifests) ([]string, error) {
	m.mu.Lock()
	clear(m.seen)
	maps.DeleteFunc(m.loads, func(_ string, at time.Time) bool { return time.Since(at) > noteTime })
	m.mu.Unlock()
	for _, name := range names {
		image, err := m.cfg.Engine.Image(ctx, name)
		if err != nil {
			return names, fmt.Errorf("look at what was loaded: %w", err)
		}
		m.mu.Lock()
		m.loads[image.ID] = time.Now()
		known := digests.namesOf(image)
		m.book.know(image.ID, known)
		dropped, newer := m.book.drop(image.ID), m.book.supersede(name)
		m.mu.Unlock()
		if dropped || newer || len(known) > 0 {
			m.save()
		}
	}
	m.refresh(ctx)
	return names, nil
}

// Pulled tells whether an image, by its id, was pulled by this manager, and not loaded by hand.
func (m *Manager) Pulled(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.book.loaded(id)
}

// List returns the images that are here, as last seen, the largest first.
func (m *Manager) List() []runtime.Image {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.list
}

// Listed says whether the engine has told yet what is here.
func (m *Manager) Listed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listed
}

// Reread is called when images have gone or come behind the manager's back.
func (m *Manager) Reread(ctx context.Context) {
	m.mu.Lock()
	clear(m.seen)
	m.mu.Unlock()
	m.refresh(ctx)
}

// refresh looks at what is here, and tells if that changed.
func (m *Manager) refresh(ctx context.Context) {
	if _, err := m.look(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, runtime.ErrUnavailable) {
		m.cfg.Logger.Warn("look at images", "err", err)
	}
}

// look lists what is here, notes what is in use, and forgets what is gone.
func (m *Manager) look(ctx context.Context) ([]runtime.Image, error) {
	m.mu.Lock()
	arrivals := m.arrivals
	m.mu.Unlock()
	call, cancel := context.WithTimeout(ctx, callTimeout)
	all, err := m.cfg.Engine.Images(call)
	cancel()
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b runtime.Image) int { return cmp.Compare(b.Size, a.Size) })
	named := slices.Concat(m.cfg.Named(), m.spared())
	m.mu.Lock()
	for i := range all {
		all[i] = m.book.complete(all[i])
	}
	changed := !m.listed || !slices.EqualFunc(m.list, all, sameImage)
	m.list, m.listed = all, true
	gone := m.book.inUse(all, named, time.Now())
	if arrivals == m.arrivals { // else the list may be older than a copy, whose record says who may use it
		gone = m.book.keep(all, m.arriving) || gone
	}
	m.mu.Unlock()
	if gone {
		m.save()
	}
	if changed && m.cfg.Changed != nil {
		m.cfg.Changed()
	}
	return all, nil
}

func sameImage(a, b runtime.Image) bool {
	return a.ID == b.ID && a.Size == b.Size && slices.Equal(a.Names, b.Names) && slices.Equal(a.Digests, b.Digests)
}
