package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// scheduleAnnotation of a claim, or else of its StorageClass, says when snapshots are made and how many stay.
	scheduleAnnotation = "rookery.io/snapshots"
	// scheduledLabel is on snapshots that were made so, with the UID of their claim. No others are ever deleted.
	scheduledLabel = volume.ScheduledLabel
	// scheduleTick is how late a snapshot may be.
	scheduleTick = 30 * time.Second
)

// schedules makes VolumeSnapshots of claims, and deletes them, as annotations say.
type schedules struct {
	api     snapshots.Interface
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	classes storagelisters.StorageClassLister
	events  record.EventRecorder
	told    map[types.UID]string // what is wrong with a claim's schedule
}

// hasSchedule tells whether a claim or a class has the annotation.
func hasSchedule(obj any) bool {
	o, ok := obj.(metav1.Object)
	return ok && o.GetAnnotations()[scheduleAnnotation] != ""
}

func classesOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Storage().V1().StorageClasses().Informer()
}

func runSchedules(ctx context.Context, e *env) error {
	api, err := snapshotClient(e.cfg)
	if err != nil {
		return err
	}
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	claims, volumes, classes := e.Core().V1().PersistentVolumeClaims(), e.Core().V1().PersistentVolumes(), e.Storage().V1().StorageClasses()
	w := newWaker()
	if err := errors.Join(w.on(claims.Informer()), w.on(classes.Informer())); err != nil {
		return err
	}
	if err := e.synced(ctx, claims.Informer(), volumes.Informer(), classes.Informer()); err != nil {
		return err
	}
	events, stopEvents := newRecorder(client, volume.Driver)
	defer stopEvents()
	s := &schedules{
		api: api, claims: claims.Lister(), volumes: volumes.Lister(), classes: classes.Lister(), told: map[types.UID]string{},
		events: events,
	}
	e.loop(ctx, w, nil, scheduleTick, s.reconcile)
	return nil
}

func (s *schedules) reconcile(ctx context.Context) error {
	claims, err := s.claims.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list claims: %w", err)
	}
	var errs []error
	for _, claim := range claims {
		rules, err := s.rules(claim)
		if refused := new(refusal); errors.As(err, &refused) {
			if s.told[claim.UID] != refused.text {
				s.told[claim.UID] = refused.text
				s.events.Event(claim, corev1.EventTypeWarning, "NoSnapshots", refused.text)
			}
			continue
		}
		if err == nil && len(rules) > 0 {
			err = s.follow(ctx, claim, rules)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("snapshots of claim %s/%s: %w", claim.Namespace, claim.Name, err))
		}
	}
	return errors.Join(errs...)
}

// rules are those of a claim that can be followed now; nil: there are none.
func (s *schedules) rules(claim *corev1.PersistentVolumeClaim) ([]rule, error) {
	text, own := claim.Annotations[scheduleAnnotation]
	if !own && claim.Spec.StorageClassName != nil {
		class, err := s.classes.Get(*claim.Spec.StorageClassName)
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, err
		}
		if err == nil {
			text = class.Annotations[scheduleAnnotation]
		}
	}
	if strings.TrimSpace(text) == "" || claim.DeletionTimestamp != nil || claim.Status.Phase != corev1.ClaimBound {
		return nil, nil
	}
	rules, err := parseRules(text)
	if err != nil {
		return nil, refuse("annotation %s: %v", scheduleAnnotation, err)
	}
	if pv, err := s.volumes.Get(claim.Spec.VolumeName); err == nil && volume.Name(pv) != "" && pv.Annotations[volume.MadeAnnotation] == "" {
		return nil, nil // it is being made
	}
	if _, err := snapshotted(claim, s.volumes); err != nil {
		return nil, err
	}
	return rules, nil
}

// CheckSchedule says why a claim gets none of the snapshots that its schedule, or that of its class, asks for; nil: it gets
// them, or has none.
func CheckSchedule(claim *corev1.PersistentVolumeClaim, classes storagelisters.StorageClassLister, volumes corelisters.PersistentVolumeLister) error {
	_, err := (&schedules{classes: classes, volumes: volumes}).rules(claim)
	return err
}

// CheckAnnotation says why a snapshot schedule cannot be parsed; nil: it can, or the key is another annotation's.
func CheckAnnotation(key, value string) error {
	if key != scheduleAnnotation || strings.TrimSpace(value) == "" {
		return nil
	}
	if _, err := parseRules(value); err != nil {
		return fmt.Errorf("no snapshots are made: %w", err)
	}
	return nil
}

// follow makes and deletes snapshots of a claim. It reads them from the API itself: an informer may be behind.
func (s *schedules) follow(ctx context.Context, claim *corev1.PersistentVolumeClaim, rules []rule) error {
	all := s.api.SnapshotV1().VolumeSnapshots(claim.Namespace)
	there, err := all.List(ctx, metav1.ListOptions{LabelSelector: scheduledLabel + "=" + string(claim.UID)})
	if err != nil {
		return err
	}
	var have []taken
	for _, v := range there.Items {
		if v.DeletionTimestamp == nil {
			have = append(have, taken{v.Name, v.CreationTimestamp.Time, v.Status != nil && v.Status.ReadyToUse != nil && *v.Status.ReadyToUse})
		}
	}
	now := time.Now()
	another, remove := scheduled(rules, have, now)
	if another {
		name := fmt.Sprintf("%.200s-%s", claim.Name, now.UTC().Format("20060102-150405"))
		if _, err := all.Create(ctx, &snapshotv1.VolumeSnapshot{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{scheduledLabel: string(claim.UID)}},
			Spec:       snapshotv1.VolumeSnapshotSpec{Source: snapshotv1.VolumeSnapshotSource{PersistentVolumeClaimName: &claim.Name}},
		}, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	var errs []error
	for _, name := range remove {
		if err := all.Delete(ctx, name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
