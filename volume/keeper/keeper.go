// Package keeper does on each peer what the PersistentVolumes want whose files are there: it makes
// the files, gives them more room, and tells their claims.
package keeper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/volume"
)

// Config is what a [Keeper] needs; all fields but Begin are required.
type Config struct {
	Peer string // this one
	// Store has the files of a volume. It is asked again after an error.
	Store func(pv *v1.PersistentVolume) (volume.Store, error)
	// Begin makes the files of a volume that begins with those of another one, and notes in pv with which.
	// nil: package copies makes replicated volumes and gives them their size, and it ends all volumes.
	Begin   func(ctx context.Context, pv *v1.PersistentVolume) error
	Client  kubernetes.Interface // changes PersistentVolumes, and the status of claims
	Volumes coreinformers.PersistentVolumeInformer
	Claims  coreinformers.PersistentVolumeClaimInformer
	Log     *slog.Logger
}

// Keeper looks after the volumes of this peer.
type Keeper struct {
	cfg     Config
	loop    *follow.Loop
	limited map[string]bool // volumes that have their size since this start
}

const (
	firstRetry = time.Second
	lastRetry  = time.Minute
)

// New returns a keeper that does nothing until [Keeper.Run]. It asks for the informers, which the caller starts.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, limited: map[string]bool{}}
	k.loop = follow.NewLoop(follow.Config{
		Apply: func(ctx context.Context, _ bool) error { return k.apply(ctx) }, RetryMin: firstRetry, RetryMax: lastRetry,
		Failed: func(err error, pause time.Duration) {
			cfg.Log.Error("volumes are not as wanted, trying again", "err", err, "in", pause)
		},
	})
	cfg.Volumes.Informer()
	cfg.Claims.Informer()
	return k
}

// Run blocks until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	handler := follow.Each(func(any) { k.loop.Changed(0) })
	stop, err := follow.Watch(ctx, k.cfg.Log, follow.Handlers{k.cfg.Volumes.Informer(): handler, k.cfg.Claims.Informer(): handler})
	defer stop()
	if err != nil {
		return err
	}
	k.loop.Run(ctx)
	return nil
}

// apply does one step for each volume of this peer; what it writes leads here again.
func (k *Keeper) apply(ctx context.Context) error {
	all, err := k.cfg.Volumes.Lister().List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list persistent volumes: %w", err)
	}
	var errs []error
	for _, pv := range all {
		if volume.Home(pv) != k.cfg.Peer {
			continue
		}
		claim, err := k.claim(pv)
		if err == nil {
			err = k.do(ctx, next(pv, claim), pv.DeepCopy(), claim)
		}
		if errors.Is(err, volume.ErrPoolAway) { // status names the pool
			k.loop.Within(lastRetry / 10)
		} else if err != nil && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) { // else it has changed, and comes again
			errs = append(errs, fmt.Errorf("volume %s: %w", pv.Name, err))
		}
	}
	return errors.Join(errs...)
}

// claim is a copy of the one that has the volume; nil: none.
func (k *Keeper) claim(pv *v1.PersistentVolume) (*v1.PersistentVolumeClaim, error) {
	ref := pv.Spec.ClaimRef
	if ref == nil {
		return nil, nil
	}
	claim, err := k.cfg.Claims.Lister().PersistentVolumeClaims(ref.Namespace).Get(ref.Name)
	if apierrors.IsNotFound(err) || err == nil && claim.UID != ref.UID {
		return nil, nil
	}
	return claim.DeepCopy(), err
}

func (k *Keeper) do(ctx context.Context, s step, pv *v1.PersistentVolume, claim *v1.PersistentVolumeClaim) error {
	name := volume.Name(pv)
	if s == nothing {
		return k.limit(ctx, pv)
	}
	switch others := k.cfg.Begin == nil; {
	case s == tell:
		return k.tell(ctx, pv, claim)
	case s == grow:
		return k.grow(ctx, pv, claim)
	case others && (s != create || volume.Kind(pv) == volume.KindReplicated):
		return nil
	}
	store, err := k.cfg.Store(pv)
	if err != nil {
		return err
	}
	switch s {
	case create:
		if from, _ := volume.Source(pv); from != "" {
			if err := k.cfg.Begin(ctx, pv); err != nil {
				return err
			}
		}
		if err := store.Create(ctx, name, volume.Size(pv)); err != nil {
			return err
		}
		if pv.Spec.NodeAffinity == nil { // a person has said that it keeps the files that are there, and awaits none
			volume.Filled(pv)
		}
		metav1.SetMetaDataAnnotation(&pv.ObjectMeta, volume.MadeAnnotation, "true")
	case remove:
		if err := store.Remove(ctx, name); err != nil {
			return err
		}
		k.cfg.Log.Info("the files of a volume are deleted", "volume", pv.Name)
		pv.Finalizers = nil
	case release:
		k.cfg.Log.Info("a volume is gone, and its files are kept, as its reclaim policy says", "volume", pv.Name)
		pv.Finalizers = nil
	}
	_, err = k.cfg.Client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
	return err
}

// grow gives a volume the size that its claim asks for. It never makes files: those that are not here are elsewhere, or lost.
func (k *Keeper) grow(ctx context.Context, pv *v1.PersistentVolume, claim *v1.PersistentVolumeClaim) error {
	if wanted := claim.Spec.Resources.Requests.Storage(); wanted.Cmp(*pv.Spec.Capacity.Storage()) > 0 {
		pv.Spec.Capacity[v1.ResourceStorage] = *wanted
	}
	volume.SetUnlimited(&pv.ObjectMeta, volume.Unlimited(claim))
	if k.cfg.Begin != nil || volume.Kind(pv) == volume.KindLocal {
		if err := k.resize(ctx, pv); err != nil {
			return err
		}
	}
	_, err := k.cfg.Client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
	return err
}

// tell writes into a claim how much room its volume has.
func (k *Keeper) tell(ctx context.Context, pv *v1.PersistentVolume, claim *v1.PersistentVolumeClaim) error {
	claim.Status.Capacity, claim.Status.AllocatedResources = pv.Spec.Capacity, pv.Spec.Capacity
	_, err := k.cfg.Client.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{})
	return err
}

// limit has a local volume's size hold, once after each start: it may be from an earlier version, or from before
// the file system had quotas.
func (k *Keeper) limit(ctx context.Context, pv *v1.PersistentVolume) error {
	if k.limited[pv.Name] || volume.Kind(pv) != volume.KindLocal || pv.Annotations[volume.MadeAnnotation] == "" || pv.DeletionTimestamp != nil {
		return nil
	}
	err := k.resize(ctx, pv)
	k.limited[pv.Name] = err == nil
	return err
}

// resize gives a volume's files its size, if they are here.
func (k *Keeper) resize(ctx context.Context, pv *v1.PersistentVolume) error {
	store, err := k.cfg.Store(pv)
	if err != nil {
		return err
	}
	if _, err = store.Path(volume.Name(pv)); errors.Is(err, volume.ErrMissing) {
		return nil // its pods say so
	} else if err != nil {
		return err
	}
	return store.Create(ctx, volume.Name(pv), volume.Size(pv))
}

// Err is why the volumes of this peer are not as wanted; nil: they are.
func (k *Keeper) Err() error { return k.loop.Err() }
