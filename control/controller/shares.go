package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/record"
	storagehelpers "k8s.io/component-helpers/storage/volume"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// lastShareRetry is the longest pause between tries. Servers lock an account after many wrong passwords.
const lastShareRetry = time.Minute

// shareProvisioner makes and retires the directories of claims on a NAS. Each is a task with a goroutine of its own,
// so that a share which hangs holds up only its own claims.
type shareProvisioner struct {
	*env
	client  kubernetes.Interface
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	classes storagelisters.StorageClassLister
	events  record.EventRecorder
	mounter *nas.Mounter
	wake    waker

	running sync.WaitGroup
	mu      sync.Mutex
	tasks   map[types.UID]*shareTask // by claim or volume
}

type shareTask struct {
	busy  bool
	tries int
	due   time.Time
}

func isOfShare(obj any) bool {
	if class, is := obj.(*storagev1.StorageClass); is {
		return nas.Drives(class.Provisioner)
	}
	pv, is := obj.(*corev1.PersistentVolume)
	return is && nas.Holds(pv)
}

func runShareProvisioner(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	claims, volumes := e.Core().V1().PersistentVolumeClaims(), e.Core().V1().PersistentVolumes()
	classes, w := e.Storage().V1().StorageClasses(), newWaker()
	if err := errors.Join(w.on(claims.Informer()), w.on(volumes.Informer()), w.on(classes.Informer())); err != nil {
		return err
	}
	if err := e.synced(ctx, claims.Informer(), volumes.Informer(), classes.Informer()); err != nil {
		return err
	}
	events, stopEvents := newRecorder(client, "nas-provisioner")
	defer stopEvents()
	p := &shareProvisioner{
		env: e, client: client, claims: claims.Lister(), volumes: volumes.Lister(), classes: classes.Lister(), wake: w,
		events: events,
		tasks:  map[types.UID]*shareTask{},
		mounter: &nas.Mounter{Withhold: e.cfg.WithholdShares, Secrets: func(ctx context.Context, namespace, name string) (*corev1.Secret, error) {
			return client.CoreV1().Secrets(namespace).Get(ctx, name, metav1.GetOptions{})
		}},
	}
	defer p.running.Wait()
	e.loop(ctx, w, nil, rareTick, p.reconcile)
	return nil
}

func (p *shareProvisioner) reconcile(ctx context.Context) error {
	claims, err1 := p.claims.List(labels.Everything())
	volumes, err2 := p.volumes.List(labels.Everything())
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("list claims and volumes: %w", err)
	}
	work := map[types.UID]func() error{}
	for _, pv := range volumes {
		if nas.Doomed(pv) && pv.DeletionTimestamp == nil {
			work[pv.UID] = func() error { return p.retire(ctx, pv, volumes) }
		}
	}
	var errs []error
	for _, claim := range claims {
		if class := p.awaited(claim); class != nil {
			work[claim.UID] = func() error { return p.provision(ctx, claim, class, volumes) }
		} else if err := p.expand(ctx, claim); err != nil && !stale(err) {
			errs = append(errs, fmt.Errorf("expand claim %s/%s: %w", claim.Namespace, claim.Name, err))
		}
	}
	p.start(ctx, work)
	return errors.Join(errs...)
}

// start runs the work that is neither running nor pausing, and forgets the tasks that are not wanted any more.
func (p *shareProvisioner) start(ctx context.Context, work map[types.UID]func() error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.tasks, func(uid types.UID, t *shareTask) bool { return work[uid] == nil && !t.busy })
	for uid, do := range work {
		if p.tasks[uid] == nil {
			p.tasks[uid] = &shareTask{}
		}
		t := p.tasks[uid]
		if t.busy || time.Now().Before(t.due) {
			continue
		}
		t.busy = true
		p.running.Go(func() {
			if err := do(); err != nil && ctx.Err() == nil {
				p.logger.Warn("work on a share failed, trying again", "err", err)
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			pause := backoff.Delay(t.tries, retry, lastShareRetry) // also after success, which the caches hear of later
			t.busy, t.tries, t.due = false, t.tries+1, time.Now().Add(pause)
			time.AfterFunc(pause, p.wake.wake)
		})
	}
}

// awaited is the class of a claim that waits for a directory; nil: it does not.
func (p *shareProvisioner) awaited(claim *corev1.PersistentVolumeClaim) *storagev1.StorageClass {
	if claim.DeletionTimestamp != nil || claim.Spec.VolumeName != "" || !nas.Drives(claim.Annotations[provisionerKey]) {
		return nil
	}
	class, err := p.classes.Get(storagehelpers.GetPersistentVolumeClaimClass(claim))
	if err != nil || !nas.Drives(class.Provisioner) { // the binder tells of a class that is missing
		return nil
	}
	if _, err := p.volumes.Get("pvc-" + string(claim.UID)); err == nil {
		return nil
	}
	return class
}

func (p *shareProvisioner) provision(ctx context.Context, claim *corev1.PersistentVolumeClaim,
	class *storagev1.StorageClass, all []*corev1.PersistentVolume) error {
	order, err := nas.Provision(claim, class)
	if err == nil && claim.Annotations[volume.ImportAnnotation] != "" {
		err = fmt.Errorf("files cannot be imported into a volume on a NAS: remove the annotation %s, and copy them to "+
			"the share; or use the class replicated", volume.ImportAnnotation)
	}
	if err == nil {
		if err = p.mounter.Make(ctx, order, all); err != nil {
			err = fmt.Errorf("the leader cannot make its directory: %w", err)
		}
	}
	if err == nil {
		_, err = p.client.CoreV1().PersistentVolumes().Create(ctx, order.Volume, metav1.CreateOptions{})
	}
	switch {
	case apierrors.IsAlreadyExists(err) || ctx.Err() != nil:
		return nil
	case err != nil:
		p.events.Event(claim, corev1.EventTypeWarning, "ProvisioningFailed", err.Error())
		return fmt.Errorf("claim %s/%s: %w", claim.Namespace, claim.Name, err)
	}
	p.events.Eventf(claim, corev1.EventTypeNormal, "ProvisioningSucceeded", "Volume %s is %s", order.Volume.Name, order.Share())
	return nil
}

// retire deletes a volume after its directory is dealt with. Until then it is Failed with the reason, for the status.
func (p *shareProvisioner) retire(ctx context.Context, pv *corev1.PersistentVolume, all []*corev1.PersistentVolume) error {
	api := p.client.CoreV1().PersistentVolumes()
	now, err := api.Get(ctx, pv.Name, metav1.GetOptions{}) // somebody may just have set Retain
	if apierrors.IsNotFound(err) || err == nil && (now.UID != pv.UID || !nas.Doomed(now)) {
		return nil
	} else if err != nil {
		return fmt.Errorf("read volume %s: %w", pv.Name, err)
	}
	outcome, err := p.mounter.Retire(ctx, now, all)
	if err != nil {
		message := fmt.Sprintf("the leader cannot clear away its directory: %v. "+
			"To leave the directory as it is: `rookery delete pv %s`", err, pv.Name)
		if now.Status.Message != message && ctx.Err() == nil {
			p.events.Event(now, corev1.EventTypeWarning, "VolumeFailedDelete", message)
			now.Status.Phase, now.Status.Message = corev1.VolumeFailed, message
			_, unwritten := api.UpdateStatus(ctx, now, metav1.UpdateOptions{})
			err = errors.Join(err, unwritten)
		}
		return fmt.Errorf("retire volume %s: %w", pv.Name, err)
	}
	p.logger.Info("a volume on a share is deleted", "volume", pv.Name, "directory", outcome)
	p.events.Event(now, corev1.EventTypeNormal, "VolumeDeleted", outcome)
	err = api.Delete(ctx, pv.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pv.UID}})
	if err != nil && !stale(err) {
		return fmt.Errorf("delete volume %s: %w", pv.Name, err)
	}
	return nil
}

// expand gives a claim the size that it asks for. On a share that is only a number.
func (p *shareProvisioner) expand(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	wanted := *claim.Spec.Resources.Requests.Storage()
	pv, _ := p.volumes.Get(claim.Spec.VolumeName) // nil: there is none
	if pv == nil || !nas.Holds(pv) || claim.Status.Phase != corev1.ClaimBound || wanted.Cmp(*claim.Status.Capacity.Storage()) <= 0 {
		return nil
	}
	size := corev1.ResourceList{corev1.ResourceStorage: wanted}
	if wanted.Cmp(*pv.Spec.Capacity.Storage()) > 0 {
		pv = pv.DeepCopy()
		pv.Spec.Capacity = size
		if _, err := p.client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{}); err != nil {
			return err
		}
	}
	claim = claim.DeepCopy()
	claim.Status.Capacity = size
	_, err := p.client.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, claim, metav1.UpdateOptions{})
	return err
}
