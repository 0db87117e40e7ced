// Package reconcile is the leader's work on the data of Checkpoints: it takes their snapshots, submits their restores,
// and deletes what has expired. The pods' gates are left to package controller, which runs it for a term. Each step is
// derived from what the API has, so the next leader goes on wherever this one ends.
package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Peers are asked about their replicated volumes. A Copier of package copies has the contracts.
type Peers interface {
	Capturable(ctx context.Context, peer string, volumes []string) error
	Capture(ctx context.Context, volumes map[string][]string) (ids map[string]string, err error)
	Heads(ctx context.Context, peer string, names []string) (lifecycle.Report, error)
	KeptAs(ctx context.Context, peer, volume, snapshot string) (id string, err error)
	Room(ctx context.Context, peer string) (bytes int64, err error)
}

// Config is what [Run] needs; all but Operations is required.
type Config struct {
	Checkpoints *checkpoint.Client
	API         kubernetes.Interface
	Snapshots   snapshots.Interface
	Peers       Peers
	// Operations store a restore, whose plan is [Undo]; nil: Run takes its steps, without a lock.
	Operations executor.Operations
	// Alive are the peers that gossip says so of, without witnesses.
	Alive  func() []string
	Events record.EventRecorder
	Log    *slog.Logger
}

// answerTime is how long a peer may take to say what it has.
const answerTime = 5 * time.Second

type reconciler struct {
	Config
	cache cache.Store
	queue workqueue.TypedRateLimitingInterface[key]

	beginning sync.Mutex // is held while a restore is decided on

	mu       sync.Mutex
	memories map[key]*memory
}

// Run works until ctx ends. The API has to know the kind Checkpoint.
func Run(ctx context.Context, cfg Config) error {
	informer := cfg.Checkpoints.Informer()
	pauses := workqueue.NewTypedItemExponentialFailureRateLimiter[key](20*time.Millisecond, 5*time.Second)
	r := &reconciler{
		Config: cfg, cache: informer.GetStore(), queue: workqueue.NewTypedRateLimitingQueue(pauses),
		memories: map[key]*memory{},
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer r.queue.ShutDown()
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: r.changed, UpdateFunc: func(_, obj any) { r.changed(obj) }, DeleteFunc: r.changed,
	})
	if err != nil {
		return fmt.Errorf("watch Checkpoints: %w", err)
	}
	running.Go(func() { informer.RunWithContext(ctx) })
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		return nil
	}
	defer context.AfterFunc(ctx, r.queue.ShutDown)()
	for {
		k, over := r.queue.Get()
		if over {
			return nil
		}
		running.Go(func() { r.work(ctx, k) }) // a slow snapshot holds up no other application
	}
}

func (r *reconciler) changed(obj any) {
	if gone, is := obj.(cache.DeletedFinalStateUnknown); is {
		obj = gone.Obj
	}
	cp, err := checkpoint.Decode(obj)
	if err != nil {
		r.Log.Error("a Checkpoint is left alone", "err", err)
		return
	}
	r.queue.Add(keyOf(cp))
	r.queue.Add(key{})
}

// work makes one pass. The queue gives a key to one goroutine at a time.
func (r *reconciler) work(ctx context.Context, k key) {
	defer r.queue.Done(k)
	s := &set{reconciler: r, memory: r.memoryOf(k)}
	var err error
	if k == (key{}) {
		err = s.expire(ctx)
	} else if err = s.read(ctx, k); err == nil && len(s.members) == 0 {
		r.forget(k)
	} else if err == nil {
		err = s.advance(ctx)
	}
	if s.again > 0 {
		r.queue.AddAfter(k, s.again)
	}
	if err == nil || ctx.Err() != nil {
		r.queue.Forget(k)
		return
	}
	if r.queue.AddRateLimited(k); !apierrors.IsConflict(err) {
		r.Log.Warn("a Checkpoint is not as wanted, trying again", "name", k.name, "namespaces", k.namespaces, "err", err)
	}
}

// advance takes the steps that a set is ready for. Each relies on the one before it having succeeded.
func (s *set) advance(ctx context.Context) error {
	for _, step := range []func(context.Context) error{s.dropUnused, s.arm, s.take, s.answer} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	var errs []error
	for _, cp := range s.members { // a restore that has begun goes on in each namespace by itself
		err := s.submit(ctx, cp)
		if err == nil && cp.Status.Phase != checkpoint.Restoring {
			err = s.unprotect(ctx, cp)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (r *reconciler) memoryOf(k key) *memory {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.memories[k] == nil {
		r.memories[k] = &memory{first: map[string]time.Time{}}
	}
	return r.memories[k]
}

func (r *reconciler) forget(k key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.memories, k)
}
