package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// pooling is this peer's pools with what the cluster has to do with them: it publishes their states, has volumes moved
// to the pools that they ask for, and ends the pods of those whose pool is away.
type pooling struct {
	*pools.Set
	v       *Volumes
	telling *follow.Loop
	mover   *mover
}

func newPooling(v *Volumes) (p *pooling, err error) {
	p = &pooling{v: v}
	p.telling, p.mover = newLoop(v.log, "the cluster is not told of this peer's pools", p.tell), newMover(p)
	p.Set, err = pools.New(pools.Config{
		Dir: v.cfg.Dir, Open: v.openReplicated, Room: v.roomOf, JournalRoom: v.journalRoom, Wanted: p.wanted, Log: v.log,
		Freeze: func(ctx context.Context, name string) (func() error, bool, error) {
			return v.Files.Guard(v.freeze)(ctx, name)
		},
		Changed: func() { v.Copier.PoolsChanged(); p.changed() },
		Ledger:  v.ledger,
	})
	return p, err
}

// ledger implements pools.Config.
func (v *Volumes) ledger() (contents.Ledger, bool) {
	notes, known := v.Copier.Notes()
	site, err := v.cfg.Site()
	if err != nil { // the names of the volumes matter more
		v.log.Debug("the pools do not say which site they are of", "err", err)
	}
	return contents.Ledger{Site: site, Peer: v.cfg.Self, Notes: notes}, known
}

func newLoop(log *slog.Logger, failure string, apply func(context.Context) error) *follow.Loop {
	return follow.NewLoop(follow.Config{
		Apply:  func(ctx context.Context, _ bool) error { return apply(ctx) },
		Settle: 50 * time.Millisecond, RetryMin: time.Second, RetryMax: lifecycle.Every,
		Failed: func(err error, pause time.Duration) { log.Warn(failure+", trying again", "err", err, "in", pause) },
	})
}

func (p *pooling) changed() { p.telling.Changed(0); p.mover.loop.Changed(0) }

// PoolDirs are the directories of this peer's pools, by name.
func (v *Volumes) PoolDirs() map[string]string {
	dirs := map[string]string{}
	for _, pool := range v.pools.List() {
		dirs[pool.Name] = pool.Dir
	}
	return dirs
}

// RunPools looks after the pools until ctx ends.
func (v *Volumes) RunPools(ctx context.Context) error {
	p, core := v.pools, v.cfg.API.Informers().Core().V1()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return p.Run(ctx) })
	g.Go(func() error { v.recoverLocal(ctx); return nil })
	g.Go(func() error {
		stop, err := follow.Watch(ctx, v.log, follow.Handlers{
			core.PersistentVolumes().Informer(): follow.Each(func(any) { p.changed() }),
			core.Nodes().Informer(): follow.Each(func(obj any) {
				if node, is := obj.(*v1.Node); is && node.Name == v.cfg.Self {
					p.telling.Changed(0)
				}
			}),
		})
		defer stop()
		if err == nil {
			p.changed()
			g.Go(func() error { p.mover.loop.Run(ctx); return nil })
			p.telling.Run(ctx)
		}
		return err
	})
	return g.Wait()
}

// DetachPools is [pools.Set.Detach].
func (v *Volumes) DetachPools() error { return v.pools.Detach() }

// volume is the PersistentVolume of some data; nil: there is none.
func (p *pooling) volume(name string) *v1.PersistentVolume {
	if pv, err := p.v.Survey.PVs.Get(name); err == nil && volume.Name(pv) == name {
		return pv
	}
	all := p.volumes()
	if i := slices.IndexFunc(all, func(pv *v1.PersistentVolume) bool { return volume.Name(pv) == name }); i >= 0 {
		return all[i]
	}
	return nil
}

func (p *pooling) volumes() []*v1.PersistentVolume {
	all, _ := p.v.Survey.PVs.List(labels.Everything()) // a cache does not fail
	return slices.DeleteFunc(all, func(pv *v1.PersistentVolume) bool { return volume.Name(pv) == "" })
}

// wanted implements pools.Config.
func (p *pooling) wanted(name string) (pool string, must bool) {
	if pv := p.volume(name); pv != nil {
		if preferred := volume.PreferredPool(pv); preferred != "" {
			return p.Prefer(preferred)
		}
		return volume.Pool(pv), true
	}
	for _, r := range p.v.Copier.SnapshotRecords() {
		if r.Name == name {
			return cmp.Or(r.Pool, p.Of(r.Source.Name)), false
		}
	}
	return "", false
}

// tell writes what the cluster has to know. The Node comes first, so that pods which end do not come back here.
func (p *pooling) tell(ctx context.Context) error {
	self, states := p.v.cfg.Self, labels.Set(p.States()).String()
	node, err := p.v.cfg.API.Informers().Core().V1().Nodes().Lister().Get(self)
	if err == nil && node.Annotations[volume.PoolsAnnotation] != states {
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
			"annotations": claims.Annotations{volume.PoolsAnnotation: unless(states, "")},
		}})
		if err == nil {
			_, err = p.v.Client.CoreV1().Nodes().Patch(ctx, self, types.MergePatchType, patch, metav1.PatchOptions{})
		}
		return err // its news leads here again
	}
	var errs []error
	for _, pv := range p.volumes() {
		name := volume.Name(pv)
		if in := p.Of(name); volume.Home(pv) == self && volume.InPool(pv) != in {
			_, err := claims.Annotate(ctx, p.v.Client, pv.Name, func(now *v1.PersistentVolume) (claims.Annotations, error) {
				if volume.Home(now) != self {
					return nil, nil
				}
				return claims.Annotations{volume.InPoolAnnotation: unless(in, volume.DefaultPool)}, nil
			})
			errs = append(errs, err)
		}
		if p.Away(name) != nil {
			errs = append(errs, p.evacuate(ctx, pv))
			p.telling.Within(lifecycle.Every) // pods may come
		}
	}
	return errors.Join(slices.DeleteFunc(errs, apierrors.IsNotFound)...)
}

// unless is the value of an annotation that is left out if it is none.
func unless(value, none string) *string {
	if value == none {
		return nil
	}
	return &value
}

// evacuate deletes the pods of a volume whose pool is away. It fails over only when they have ended, and they would keep
// the old mount when the disk is back. Where no copy takes over, a pod that waits or has no controller is left alone.
func (p *pooling) evacuate(ctx context.Context, pv *v1.PersistentVolume) (err error) {
	r := volume.RecordOf(pv, volume.ClaimOf(pv, p.v.Survey.Claims))
	if self := p.v.cfg.Self; r.Primary() == self && r.Promote == "" && p.v.cfg.Peers()[self].Awaited > 0 {
		return nil // after an outage of the site, the disk may only be late
	}
	leaves := r.Primary() != p.v.cfg.Self || r.Promote != "" || r.FailsOver()
	pods, _ := p.users(r.Claim)
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && (leaves || pod.Status.Phase == v1.PodRunning && metav1.GetControllerOf(pod) != nil) {
			p.v.log.Warn("a pod is deleted, because the pool of its volume cannot be used", "pod", pod.Name, "claim", r.Claim)
			same := *metav1.NewPreconditionDeleteOptions(string(pod.UID)) // a failover waits for no operation's lock
			failed := p.v.Client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, same)
			if !apierrors.IsNotFound(failed) && !apierrors.IsConflict(failed) {
				err = errors.Join(err, failed)
			}
		}
	}
	return err
}

// users are the pods of this peer that have a claim's files or wait for them; known is false while there may be others.
func (p *pooling) users(claim string) (pods []*v1.Pod, known bool) {
	known = p.v.cfg.Agent.ClaimUsers(func(pod *v1.Pod, refs []string, _ bool) {
		if slices.ContainsFunc(refs, func(ref string) bool { return claimref.Key(ref, pod.Namespace) == claim }) {
			pods = append(pods, pod)
		}
	})
	return pods, known
}

// change implements admin.Volumes.
func (p *pooling) change(name string, how adminapi.PoolChange) error {
	switch {
	case how.Dir != "":
		if err := checkDisk(how.Dir, filepath.Dir(p.v.cfg.Dir)); err != nil {
			return err
		}
		dir, err := filepath.EvalSymlinks(how.Dir)
		if err == nil {
			dir, err = p.Resolve(name, dir)
		}
		if err != nil {
			return err
		}
		return p.Add(name, dir)
	case how.Name != "":
		return p.Rename(name, how.Name)
	case how.Force:
		return p.Abandon(name)
	}
	return p.Remove(name, cmp.Or(how.Successor, volume.DefaultPool))
}

// checkDisk says why a directory cannot be a pool.
func checkDisk(dir, dataDir string) error {
	if !filepath.IsAbs(dir) {
		return fmt.Errorf("%s is relative: write the absolute path that the directory has on the peer", dir)
	}
	if _, err := mountpoint.Of(dir, ""); err != nil {
		if bare, is := errors.AsType[mountpoint.Unmounted](err); is {
			return fmt.Errorf("%s: mount it first", bare.What())
		}
		return err
	}
	var own, data unix.Stat_t
	var fs unix.Statfs_t
	if err := cmp.Or(unix.Stat(dir+"/.", &own), unix.Statfs(dir, &fs)); err != nil {
		return fmt.Errorf("look at %s: %w. Mount the disk, and make the directory", dir, err)
	}
	if err := unix.Stat(dataDir, &data); err != nil {
		return fmt.Errorf("look at %s: %w", dataDir, err)
	}
	const zfs = 0x2fc12fc1
	switch kind := uint32(fs.Type); {
	case own.Dev == data.Dev:
		return fmt.Errorf("%s is on the file system of the default pool: mount the other disk there first", dir)
	case !slices.Contains([]uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfs}, kind):
		return fmt.Errorf("%s is not on ext4, XFS, btrfs, F2FS or ZFS, which a pool needs: format the disk with one of them", dir)
	}
	return nil
}
