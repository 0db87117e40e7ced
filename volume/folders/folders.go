// Package folders is the daemon's part of live folders. It mounts a claim's volume on a directory of this machine, or
// keeps a single file equal to a claim's, and makes them ordinary ones again. See docs/design/folders.md.
package folders

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	v1 "k8s.io/api/core/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume/folders/filesync"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// Config is what a [Manager] needs; all of it is required.
type Config struct {
	Self      string
	Machine   folder.Machine
	Client    kubernetes.Interface
	Snapshots snapshots.Interface
	Informers coreinformers.Interface
	// Sync returns when this peer has all that the cluster has decided.
	Sync       func(context.Context) error
	Files      filesync.Volumes
	Binder     Binder
	Volumes    func(context.Context) ([]inventory.Volume, error)
	Operations executor.Operations
	Program    func() (path string, err error) // cmd/mount
	// Kubeconfig is the administrator's file, and Members are whom a mount asks while this peer does not answer.
	Kubeconfig string
	Members    func() []cluster.Member
	Log        *slog.Logger

	Recovery Recovery
	Pool     func(context.Context, folder.PoolRequest) (folder.Pool, error)
	// Withdrawal is that of a volume from this peer's pools, and Withdraw calls do while nobody has or gets its files.
	Withdrawal func(volume string) (*pools.Withdrawal, error)
	Withdraw   func(ctx context.Context, volume string, do func() error) error
	// Head changes when the files of a volume have.
	Head      func(ctx context.Context, volume string) (string, error)
	Sandboxes func(context.Context, *v1.Pod) ([]runtime.Sandbox, error)
}

// Recovery has the data that the machine's disks have from an earlier installation. [folder.Machine] has the contracts.
type Recovery interface {
	Find(measured []string) (folder.Findings, error)
	Take(context.Context, folder.TakeRequest) error
}

// Manager looks after the folders of this machine. Without any, it has no timer and no process.
type Manager struct {
	cfg                       Config
	claims, nodes, namespaces cache.SharedIndexInformer
	directories, files, seals *keeper
	watches                   *keeper
	running                   sync.WaitGroup

	registering sync.Mutex // is held while a claim gets or loses its folder
	comparing   sync.Mutex // while a volume is mounted for that
	booting     sync.Mutex // while the unit is written
	unitFailed  atomic.Pointer[error]
	lastMove    atomic.Pointer[time.Time] // when a moved folder was last done with its claim

	mu      sync.Mutex
	workers map[string]*worker
	failed  error // of the start
}

// New touches nothing.
func New(cfg Config) *Manager {
	m := &Manager{
		cfg: cfg, workers: map[string]*worker{},
		claims: cfg.Informers.PersistentVolumeClaims().Informer(), nodes: cfg.Informers.Nodes().Informer(),
		namespaces: cfg.Informers.Namespaces().Informer(),
	}
	m.files = &keeper{machine: cfg.Machine, program: cfg.Program, died: m.wakeAll, role: forFiles}
	m.directories = &keeper{machine: cfg.Machine, program: cfg.Program, died: m.wakeAll, role: forDirectories}
	m.seals = &keeper{machine: cfg.Machine, program: cfg.Program, role: forSeals}
	m.watches = &keeper{machine: cfg.Machine, program: cfg.Program, role: forWatches}
	return m
}

// Run blocks until ctx ends. Mounts stay.
func (m *Manager) Run(ctx context.Context) error {
	defer m.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	records, unread := readRecords(m.cfg.Machine)
	listener, unheard := m.listen()
	for _, r := range records {
		m.start(ctx, r)
	}
	if unheard == nil {
		m.running.Go(func() { m.serve(ctx, listener) })
	}
	m.mu.Lock()
	m.failed = errors.Join(unread, unheard)
	m.mu.Unlock()

	orphans := make(chan struct{}, 1)
	changed := func(obj any) {
		claim := follow.Last(obj).(*v1.PersistentVolumeClaim)
		if w := m.worker(key(claim.Namespace, claim.Name)); w != nil {
			signal(w.wake)
		} else if folder.StatusOf(claim).Peer != "" {
			signal(orphans)
		}
	}
	wake := func(any) { m.wakeAll() }
	stop, err := follow.Watch(ctx, m.cfg.Log, follow.Handlers{
		m.cfg.Informers.Pods().Informer(): follow.Each(m.wakeForReader),

		m.namespaces: cache.ResourceEventHandlerFuncs{AddFunc: wake, DeleteFunc: wake},
		m.nodes:      cache.ResourceEventHandlerFuncs{DeleteFunc: func(any) { signal(orphans) }},
		m.claims: cache.ResourceEventHandlerFuncs{AddFunc: changed, DeleteFunc: changed, UpdateFunc: func(old, now any) {
			if inputOf(old) != inputOf(now) {
				changed(now)
			}
		}},
	})
	defer stop()
	m.wakeAll()
	for retry := (<-chan time.Time)(nil); err == nil; {
		select {
		case <-ctx.Done():
			return nil
		case <-orphans:
		case <-retry:
		}
		if err := m.unlinkOrphans(ctx, unread == nil); err != nil {
			m.cfg.Log.Warn("a claim still names a folder that no peer has", "err", err)
			retry = time.After(look)
		}
	}
	return err
}

// inputOf is what of a claim a worker acts on.
func inputOf(obj any) [6]any {
	claim := obj.(*v1.PersistentVolumeClaim)
	return [6]any{
		claim.UID, claim.DeletionTimestamp == nil, folder.RequestOf(claim), folder.StatusOf(claim).Peer,
		claim.Annotations[claimref.LentAnnotation], claim.Annotations[folder.HiddenAnnotation],
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (m *Manager) start(ctx context.Context, r *record) *worker {
	w := &worker{Manager: m, record: r, wake: make(chan struct{}, 1)}
	w.report(nil)
	m.mu.Lock()
	m.workers[r.key()] = w
	m.mu.Unlock()
	m.running.Go(func() { w.run(ctx) })
	return w
}

func (m *Manager) worker(key string) *worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.workers[key]
}

// all are sorted by their keys.
func (m *Manager) all() (all []*worker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(m.workers)) {
		all = append(all, m.workers[key])
	}
	return all
}

func (m *Manager) wakeAll() {
	for _, w := range m.all() {
		signal(w.wake)
	}
}

// Problems are the folders that are not as they should be, and the versions that wait for a person.
func (m *Manager) Problems() (all []adminwire.Problem) {
	m.mu.Lock()
	if m.failed != nil {
		all = append(all, adminwire.OnPeer(m.cfg.Self, "folders", adminwire.Warning,
			fmt.Sprintf("some live folders are not synced: %v", m.failed),
			"check the data directory and its disk, then run `systemctl restart rookery` on "+m.cfg.Self))
	}
	m.mu.Unlock()
	if err := m.unitFailed.Load(); err != nil {
		all = append(all, adminwire.OnPeer(m.cfg.Self, "folders/boot", adminwire.Warning, fmt.Sprint("cannot ", *err),
			"make /etc/systemd/system writable; until then, start no backup of the folders before Rookery"))
	}
	for _, w := range m.all() {
		all = append(all, w.seen.Load().problems(m.cfg.Self)...)
	}
	return all
}
