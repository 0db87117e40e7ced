// Package recent keeps a few restore points of each live folder, as VolumeSnapshots. It runs on every peer: a volume's
// primary knows when that has changed, and each holder of a point when it is short of room. Schedules that users write
// are package controller's. See docs/guides/restore-points.md.
package recent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

const (
	// scheduleAnnotation of a claim or its class takes the place of these points. An empty one also deletes them.
	scheduleAnnotation = "rookery.io/snapshots"
	// look is how often heads and room are read: with each round of replication.
	look = lifecycle.Every
)

// Copier has this peer's replicated volumes. Package copies has one.
type Copier interface {
	Head(name string) string
	SnapshotRecords() []lifecycle.Record
	Capture(ctx context.Context, volumes map[string][]string) (map[string]string, error)
	GiveUp(ctx context.Context, name string) error
	Declines(name string) bool
	HeldElsewhere(ctx context.Context, name string) bool
}

// Pools are the disks of this peer, by the names of their data.
type Pools interface {
	Of(name string) string
	Room(name string) (int64, error)
	Size(name string) (int64, error)
}

// Config is what [Run] needs; all of it is required.
type Config struct {
	Self      string
	Informers informers.SharedInformerFactory
	Snapshots snapshots.Interface
	Copier    Copier
	Pools     Pools
	Events    record.EventRecorder
	Log       *slog.Logger
}

// keeper is the state of [Run].
type keeper struct {
	Config
	claims map[types.UID]*history
	listed string           // the snapshots that there were when the points were read
	rooms  map[string]int64 // by pool, in this pass
}

// history is what is known of the points of one claim.
type history struct {
	claim  *v1.PersistentVolumeClaim
	volume string              // its name in the stores; "": this peer is not its primary
	points []point             // the oldest first
	room   map[types.UID]int64 // of this peer's pool, when it first had each of them
	tried  time.Time
	failed time.Time // its last capture, which may have frozen pods in vain
	ended  time.Time // see [expired]
}

// Run blocks until ctx ends. In a cluster without live folders it has no timer.
func Run(ctx context.Context, cfg Config) error {
	k := &keeper{Config: cfg}
	var loop *follow.Loop
	loop = follow.NewLoop(follow.Config{
		Apply: func(ctx context.Context, _ bool) error {
			err := k.reconcile(ctx, time.Now())
			if err == nil && len(k.claims) > 0 {
				loop.Within(tick.Next(look))
			}
			return err
		},
		Settle: time.Second, RetryMin: look, RetryMax: 2 * look,
		Failed: func(err error, pause time.Duration) {
			cfg.Log.Warn("the restore points of live folders are not current, trying again", "err", err, "in", pause)
		},
	})
	claims := cfg.Informers.Core().V1().PersistentVolumeClaims().Informer()
	stop, err := follow.Watch(ctx, cfg.Log, follow.Handlers{claims: cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { loop.Changed(look) }, DeleteFunc: func(any) { loop.Changed(look) },
		UpdateFunc: func(old, now any) {
			if loop.Changed(look); !isAttached(old.(*v1.PersistentVolumeClaim)) && isAttached(now.(*v1.PersistentVolumeClaim)) {
				loop.Within(0) // a new folder has its point before its services start
			}
		},
	}})
	defer stop()
	if err == nil {
		loop.Run(ctx)
	}
	return err
}

func (k *keeper) reconcile(ctx context.Context, now time.Time) (failed error) {
	if k.observe(now); len(k.claims) == 0 {
		return nil
	}
	if err := k.list(ctx); err != nil {
		return fmt.Errorf("list them: %w", err)
	}
	k.rooms = map[string]int64{}
	for _, h := range k.claims { // first, because writers do not wait for other peers
		failed = errors.Join(failed, k.giveWay(ctx, h))
	}
	changed, due := map[string][]*history{}, map[string]bool{} // by project, whose folders get points of one moment
	for _, h := range k.claims {
		failed = errors.Join(failed, k.prune(ctx, h, now))
		if project := h.claim.Namespace; k.hasChanged(h) && h.mayRetry(now) {
			changed[project] = append(changed[project], h)
			due[project] = due[project] || isDue(h.claim.CreationTimestamp.Time, cmp.Or(h.tried, h.newest().at), now)
		}
	}
	for project, all := range changed {
		if due[project] {
			failed = errors.Join(failed, k.take(ctx, all, now))
		}
	}
	return failed
}

// observe finds the claims that have a folder, or had one.
func (k *keeper) observe(now time.Time) {
	core, before := k.Informers.Core().V1(), k.claims
	k.claims = map[types.UID]*history{}
	for _, obj := range core.PersistentVolumeClaims().Informer().GetStore().List() {
		claim := obj.(*v1.PersistentVolumeClaim)
		if claim.Annotations[folder.StatusAnnotation] == "" {
			continue
		}
		h := before[claim.UID]
		if h == nil {
			h, k.listed = &history{}, ""
		}
		k.claims[claim.UID], h.claim, h.volume = h, claim, ""
		pv, err := core.PersistentVolumes().Lister().Get(claim.Spec.VolumeName)
		if err == nil && claim.Status.Phase == v1.ClaimBound && volume.Kind(pv) == volume.KindReplicated && volume.Home(pv) == k.Self {
			h.volume = volume.Name(pv)
		}
		if _, own := k.schedule(claim); own || !isAttached(claim) || claim.DeletionTimestamp != nil {
			h.ended = cmp.Or(h.ended, now)
		} else {
			h.ended = time.Time{}
		}
	}
}

func isAttached(claim *v1.PersistentVolumeClaim) bool {
	return folder.StatusOf(claim).State == folder.Attached
}

// schedule is the user's own for a claim.
func (k *keeper) schedule(claim *v1.PersistentVolumeClaim) (text string, has bool) {
	text, has = claim.Annotations[scheduleAnnotation]
	if class, err := k.Informers.Storage().V1().StorageClasses().Lister().Get(ptr.Deref(claim.Spec.StorageClassName, "")); !has && err == nil {
		text, has = class.Annotations[scheduleAnnotation]
	}
	return strings.TrimSpace(text), has
}

// list reads the points, unless all were ready and no snapshot has come or gone since. That spares every peer a cache.
func (k *keeper) list(ctx context.Context) error {
	var names []string
	for _, r := range k.Copier.SnapshotRecords() {
		names = append(names, r.Name)
	}
	listed := fmt.Sprint(names)
	if listed == k.listed {
		return nil
	}
	all, err := k.Snapshots.SnapshotV1().VolumeSnapshots("").List(ctx, metav1.ListOptions{LabelSelector: folder.RecentLabel})
	if err != nil {
		return err
	}
	k.listed = listed
	for _, h := range k.claims {
		h.points = nil
	}
	slices.SortFunc(all.Items, func(a, b snapshotv1.VolumeSnapshot) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	for _, s := range all.Items {
		h := k.claims[types.UID(s.Labels[folder.RecentLabel])]
		if h == nil || h.claim.Namespace != s.Namespace || s.DeletionTimestamp != nil {
			continue
		}
		ready := s.Status != nil && ptr.Deref(s.Status.ReadyToUse, false)
		h.points = append(h.points, point{s.Name, s.UID, s.CreationTimestamp.Time, s.Annotations[volume.CapturedAnnotation], ready})
		if !ready {
			k.listed = ""
		}
	}
	return nil
}

func (h *history) newest() point {
	if len(h.points) == 0 {
		return point{}
	}
	return h.points[len(h.points)-1]
}
