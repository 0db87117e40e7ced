package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	snapshotinformers "github.com/kubernetes-csi/external-snapshotter/client/v8/informers/externalversions"
	snapshotlisters "github.com/kubernetes-csi/external-snapshotter/client/v8/listers/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// boundSnapshot holds a VolumeSnapshot until its content is let go, and boundContent that until the VolumeSnapshot is
	// gone. The names are those of Kubernetes' own controller.
	boundSnapshot = "snapshot.storage.kubernetes.io/volumesnapshot-bound-protection"
	boundContent  = "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection"
	// defaultSnapshotClass marks the class of VolumeSnapshots that name none.
	defaultSnapshotClass = "snapshot.storage.kubernetes.io/is-default-class"
	// replacedLife is how long the snapshot before the restore of a single file stays: as a day's automatic point does.
	replacedLife = 48 * time.Hour
)

// refusal is why a user cannot have something, in the user's words. It is told, and not tried again by itself.
type refusal struct{ text string }

func (r *refusal) Error() string { return r.text }

func refuse(format string, args ...any) error { return &refusal{fmt.Sprintf(format, args...)} }

// errOthers is that a snapshot is for another driver than ours.
var errOthers = errors.New("it is for another driver")

// snapshotter gives each VolumeSnapshot of a replicated volume a VolumeSnapshotContent. The peer that has the volume
// then takes the snapshot (package copies).
type snapshotter struct {
	*env
	api       snapshots.Interface
	snapshots snapshotlisters.VolumeSnapshotLister
	contents  snapshotlisters.VolumeSnapshotContentLister
	claims    corelisters.PersistentVolumeClaimLister
	volumes   corelisters.PersistentVolumeLister
	nodes     corelisters.NodeLister
	events    record.EventRecorder
}

// snapshotClient is one for kinds that are not built in, and so have no protobuf.
func snapshotClient(cfg Config) (snapshots.Interface, error) {
	config := cfg.ClientConfig("system:rookery-controller", "system:masters")
	config.ContentConfig = rest.ContentConfig{}
	client, err := snapshots.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("make client for snapshots: %w", err)
	}
	return client, nil
}

// runSnapshots begins when there is an object of the snapshot API.
func runSnapshots(ctx context.Context, e *env) error {
	if err := e.cfg.Kinds.AwaitObject(ctx, snapshotv1.GroupName); err != nil {
		return err
	}
	api, err := snapshotClient(e.cfg)
	if err != nil {
		return err
	}
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	factory := snapshotinformers.NewSharedInformerFactory(api, 0)
	kinds := factory.Snapshot().V1()
	claims, volumes, nodes := e.Core().V1().PersistentVolumeClaims(), e.Core().V1().PersistentVolumes(), e.Core().V1().Nodes()
	w := newWaker()
	if err := errors.Join(w.on(kinds.VolumeSnapshots().Informer()), w.on(kinds.VolumeSnapshotContents().Informer()), w.on(claims.Informer()), w.on(volumes.Informer())); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer factory.Shutdown()
	defer cancel()
	factory.Start(ctx.Done())
	if err := e.synced(ctx, kinds.VolumeSnapshots().Informer(), kinds.VolumeSnapshotContents().Informer(), claims.Informer(), volumes.Informer(), nodes.Informer()); err != nil {
		return err
	}
	events, stopEvents := newRecorder(client, volume.Driver)
	defer stopEvents()
	s := &snapshotter{
		env: e, api: api, snapshots: kinds.VolumeSnapshots().Lister(), contents: kinds.VolumeSnapshotContents().Lister(),
		claims: claims.Lister(), volumes: volumes.Lister(), nodes: nodes.Lister(), events: events,
	}
	e.loop(ctx, w, nil, rareTick, s.reconcile)
	return nil
}

func (s *snapshotter) reconcile(ctx context.Context) error {
	all, err1 := s.snapshots.List(labels.Everything())
	contents, err2 := s.contents.List(labels.Everything())
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	var errs []error
	for _, v := range all {
		do := s.bind
		if v.DeletionTimestamp != nil {
			do = s.release
		} else if v.Labels[folder.ReplacedLabel] != "" && time.Since(v.CreationTimestamp.Time) > replacedLife {
			do = s.expire
		}
		if err := do(ctx, v.DeepCopy()); err != nil && !stale(err) {
			errs = append(errs, fmt.Errorf("VolumeSnapshot %s/%s: %w", v.Namespace, v.Name, err))
		}
	}
	return errors.Join(append(errs, s.tend(ctx, contents))...)
}

// expire spares a VolumeSnapshot whose label was removed meanwhile.
func (s *snapshotter) expire(ctx context.Context, v *snapshotv1.VolumeSnapshot) error {
	return s.api.SnapshotV1().VolumeSnapshots(v.Namespace).Delete(ctx, v.Name, *metav1.NewRVDeletionPrecondition(v.ResourceVersion))
}

// bind makes the content of a VolumeSnapshot, and writes into the status how that is.
func (s *snapshotter) bind(ctx context.Context, v *snapshotv1.VolumeSnapshot) error {
	content, err := s.contentOf(ctx, v)
	if err == nil && content == nil {
		content, err = s.make(ctx, v)
	}
	refused := new(refusal)
	if errors.Is(err, errOthers) {
		return nil
	} else if err != nil && !errors.As(err, &refused) {
		return err
	}
	status := statusOf(v, content, refused.text)
	if equality.Semantic.DeepEqual(v.Status, status) {
		return nil
	}
	v.Status = status
	if _, err := s.api.SnapshotV1().VolumeSnapshots(v.Namespace).UpdateStatus(ctx, v, metav1.UpdateOptions{}); err != nil {
		return err
	}
	about := snapshotRef(v)
	switch {
	case status.Error != nil:
		s.events.Event(&about, corev1.EventTypeWarning, "SnapshotFailed", *status.Error.Message)
	case *status.ReadyToUse:
		s.events.Event(&about, corev1.EventTypeNormal, "SnapshotReady", "The snapshot is taken")
	}
	return nil
}

func snapshotRef(v *snapshotv1.VolumeSnapshot) corev1.ObjectReference {
	return corev1.ObjectReference{APIVersion: snapshotv1.SchemeGroupVersion.String(), Kind: "VolumeSnapshot", Namespace: v.Namespace, Name: v.Name, UID: v.UID}
}

// statusOf is what a VolumeSnapshot says of itself. wrong: why it has no content. An error keeps its time while it stays the same.
func statusOf(v *snapshotv1.VolumeSnapshot, content *snapshotv1.VolumeSnapshotContent, wrong string) *snapshotv1.VolumeSnapshotStatus {
	before, ready := v.Status, false
	if before == nil {
		before = &snapshotv1.VolumeSnapshotStatus{}
	}
	status := &snapshotv1.VolumeSnapshotStatus{BoundVolumeSnapshotContentName: before.BoundVolumeSnapshotContentName, CreationTime: before.CreationTime, RestoreSize: before.RestoreSize, ReadyToUse: &ready}
	if content != nil {
		status.BoundVolumeSnapshotContentName = &content.Name
		if c := content.Status; c != nil {
			ready = c.ReadyToUse != nil && *c.ReadyToUse
			if c.CreationTime != nil {
				at := metav1.Unix(*c.CreationTime/int64(time.Second), 0) // that is what the API keeps
				status.CreationTime = &at
			}
			if c.RestoreSize != nil {
				status.RestoreSize = resource.NewQuantity(*c.RestoreSize, resource.BinarySI)
			}
			if c.Error != nil && c.Error.Message != nil {
				wrong = *c.Error.Message
			}
		}
	}
	if wrong == "" {
		return status
	}
	now := metav1.Now().Rfc3339Copy()
	status.Error = &snapshotv1.VolumeSnapshotError{Time: &now, Message: &wrong}
	if before.Error != nil && before.Error.Message != nil && *before.Error.Message == wrong {
		status.Error = before.Error
	}
	return status
}

// contentOf is the content that a VolumeSnapshot has; nil: it is to be made.
func (s *snapshotter) contentOf(ctx context.Context, v *snapshotv1.VolumeSnapshot) (*snapshotv1.VolumeSnapshotContent, error) {
	name, made := contentName(v)
	content, err := s.contents.Get(name)
	if apierrors.IsNotFound(err) { // the informer may be late
		content, err = s.api.SnapshotV1().VolumeSnapshotContents().Get(ctx, name, metav1.GetOptions{})
	}
	switch {
	case apierrors.IsNotFound(err) && made:
		return nil, refuse("VolumeSnapshotContent %s, which has the data, does not exist", name)
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	case content.Spec.Driver != volume.Driver:
		return nil, errOthers
	}
	ref := content.Spec.VolumeSnapshotRef
	if ref.Namespace != v.Namespace || ref.Name != v.Name || ref.UID != "" && ref.UID != v.UID {
		return nil, refuse("VolumeSnapshotContent %s is for VolumeSnapshot %s/%s: change its volumeSnapshotRef", name, ref.Namespace, ref.Name)
	}
	if volume.OfContent(content) == nil {
		return nil, refuse("the snapshotHandle of VolumeSnapshotContent %s is not a snapshot: those begin with %q",
			name, volume.ContentPrefix)
	}
	if ref.UID == v.UID {
		return content, nil
	}
	if err := s.hold(ctx, v); err != nil {
		return nil, err
	}
	content = content.DeepCopy()
	content.Spec.VolumeSnapshotRef.UID = v.UID
	for _, f := range []string{boundContent, volume.FilesFinalizer} {
		if !slices.Contains(content.Finalizers, f) {
			content.Finalizers = append(content.Finalizers, f)
		}
	}
	return s.api.SnapshotV1().VolumeSnapshotContents().Update(ctx, content, metav1.UpdateOptions{})
}

// contentName is that of a VolumeSnapshot's content, and whether that was made before.
func contentName(v *snapshotv1.VolumeSnapshot) (name string, made bool) {
	switch {
	case v.Spec.Source.VolumeSnapshotContentName != nil:
		return *v.Spec.Source.VolumeSnapshotContentName, true
	case v.Status != nil && v.Status.BoundVolumeSnapshotContentName != nil:
		return *v.Status.BoundVolumeSnapshotContentName, true
	}
	return volume.ContentPrefix + string(v.UID), false
}

// make creates the content of a VolumeSnapshot.
func (s *snapshotter) make(ctx context.Context, v *snapshotv1.VolumeSnapshot) (*snapshotv1.VolumeSnapshotContent, error) {
	class, err := s.class(ctx, v)
	if err != nil {
		return nil, err
	}
	pv, err := s.source(v)
	if err != nil {
		return nil, err
	}
	if err := s.hold(ctx, v); err != nil {
		return nil, err
	}
	handle, policy := volume.Name(pv), snapshotv1.VolumeSnapshotContentDelete
	if id := v.Annotations[volume.CapturedAnnotation]; id != "" {
		if _, err := volume.ParseSnapshot(id); err != nil {
			return nil, refuse("remove the annotation %s: %v", volume.CapturedAnnotation, err)
		}
		handle, class = handle+"/"+id, nil // see [volume.Source]
	}
	spec := snapshotv1.VolumeSnapshotContentSpec{
		VolumeSnapshotRef: snapshotRef(v), DeletionPolicy: policy, Driver: volume.Driver, SourceVolumeMode: pv.Spec.VolumeMode,
		Source: snapshotv1.VolumeSnapshotContentSource{VolumeHandle: &handle},
	}
	if class != nil {
		spec.VolumeSnapshotClassName, spec.DeletionPolicy = &class.Name, class.DeletionPolicy
	}
	return s.api.SnapshotV1().VolumeSnapshotContents().Create(ctx, &snapshotv1.VolumeSnapshotContent{
		ObjectMeta: metav1.ObjectMeta{Name: volume.ContentPrefix + string(v.UID), Finalizers: []string{boundContent, volume.FilesFinalizer}}, Spec: spec,
	}, metav1.CreateOptions{})
}

// hold makes sure that a VolumeSnapshot does not go before its content is let go.
func (s *snapshotter) hold(ctx context.Context, v *snapshotv1.VolumeSnapshot) error {
	if slices.Contains(v.Finalizers, boundSnapshot) {
		return nil
	}
	v.Finalizers = append(v.Finalizers, boundSnapshot)
	now, err := s.api.SnapshotV1().VolumeSnapshots(v.Namespace).Update(ctx, v, metav1.UpdateOptions{})
	if err == nil {
		*v = *now
	}
	return err
}

// class is that of a VolumeSnapshot; nil: there is none, and none is needed.
func (s *snapshotter) class(ctx context.Context, v *snapshotv1.VolumeSnapshot) (*snapshotv1.VolumeSnapshotClass, error) {
	classes := s.api.SnapshotV1().VolumeSnapshotClasses()
	if v.Spec.VolumeSnapshotClassName != nil {
		class, err := classes.Get(ctx, *v.Spec.VolumeSnapshotClassName, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			return nil, refuse("there is no VolumeSnapshotClass %s: create it, or leave volumeSnapshotClassName out", *v.Spec.VolumeSnapshotClassName)
		case err == nil && class.Driver != volume.Driver:
			return nil, errOthers
		}
		return class, err
	}
	all, err := classes.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for i, class := range all.Items {
		if class.Driver == volume.Driver && class.Annotations[defaultSnapshotClass] == "true" {
			return &all.Items[i], nil
		}
	}
	return nil, nil
}

// source is the volume of which a snapshot is wanted.
func (s *snapshotter) source(v *snapshotv1.VolumeSnapshot) (*corev1.PersistentVolume, error) {
	name := v.Spec.Source.PersistentVolumeClaimName
	if name == nil {
		return nil, refuse("its source names neither a PersistentVolumeClaim nor a VolumeSnapshotContent")
	}
	claim, err := s.claims.PersistentVolumeClaims(v.Namespace).Get(*name)
	if apierrors.IsNotFound(err) {
		return nil, refuse("there is no PersistentVolumeClaim %s", *name)
	}
	if err != nil {
		return nil, err
	}
	return snapshotted(claim, s.volumes)
}

// snapshotted is the volume of a claim, of which there can be snapshots and clones.
func snapshotted(claim *corev1.PersistentVolumeClaim, volumes corelisters.PersistentVolumeLister) (*corev1.PersistentVolume, error) {
	if claim.Status.Phase != corev1.ClaimBound {
		return nil, refuse("PersistentVolumeClaim %s has no volume yet: it gets one with its first pod", alias.InProject(claim))
	}
	pv, err := volumes.Get(claim.Spec.VolumeName)
	switch {
	case apierrors.IsNotFound(err):
		return nil, refuse("PersistentVolumeClaim %s has lost its volume", alias.InProject(claim))
	case err != nil:
		return nil, err
	case volume.Kind(pv) != volume.KindReplicated:
		return nil, refuse("PersistentVolumeClaim %s has no replicated volume: "+
			"snapshots and clones need the class replicated, so copy its data into a claim of that class", alias.InProject(claim))
	case pv.Annotations[volume.MadeAnnotation] == "":
		return nil, refuse("the volume of PersistentVolumeClaim %s is being provisioned", alias.InProject(claim))
	}
	return pv, nil
}

// release lets the content of a VolumeSnapshot go that is being deleted, unless a volume is being made of it.
func (s *snapshotter) release(ctx context.Context, v *snapshotv1.VolumeSnapshot) error {
	if !slices.Contains(v.Finalizers, boundSnapshot) || slices.Contains(v.Finalizers, volume.RestoringFinalizer) {
		return nil
	}
	name, _ := contentName(v)
	if used, err := s.used(v, name); used || err != nil {
		return err
	}
	all := s.api.SnapshotV1().VolumeSnapshotContents()
	content, err := all.Get(ctx, name, metav1.GetOptions{})
	if err == nil && content.Spec.VolumeSnapshotRef.UID == v.UID {
		if content.Spec.DeletionPolicy == snapshotv1.VolumeSnapshotContentDelete && content.DeletionTimestamp == nil {
			if err := all.Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &content.UID}}); err != nil {
				return err
			}
			if content, err = all.Get(ctx, name, metav1.GetOptions{}); err != nil {
				return err
			}
		}
		content.Finalizers = slices.DeleteFunc(content.Finalizers, func(f string) bool { return f == boundContent })
		_, err = all.Update(ctx, content, metav1.UpdateOptions{})
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	v.Finalizers = slices.DeleteFunc(v.Finalizers, func(f string) bool { return f == boundSnapshot })
	_, err = s.api.SnapshotV1().VolumeSnapshots(v.Namespace).Update(ctx, v, metav1.UpdateOptions{})
	return err
}

// used tells whether a claim waits for a volume that begins with a snapshot.
func (s *snapshotter) used(v *snapshotv1.VolumeSnapshot, content string) (bool, error) {
	claims, err1 := s.claims.PersistentVolumeClaims(v.Namespace).List(labels.Everything())
	volumes, err2 := s.volumes.List(labels.Everything())
	if err := errors.Join(err1, err2); err != nil {
		return false, err
	}
	return slices.ContainsFunc(claims, func(c *corev1.PersistentVolumeClaim) bool {
		kind, name := dataSource(c)
		return kind == snapshotKind && name == v.Name && c.Spec.VolumeName == "" && c.DeletionTimestamp == nil
	}) || begins(volumes, content), nil
}

// begins tells whether a volume is being made that begins with another one.
func begins(volumes []*corev1.PersistentVolume, with string) bool {
	return slices.ContainsFunc(volumes, func(pv *corev1.PersistentVolume) bool {
		from, _ := volume.Source(pv)
		return from == with && pv.Annotations[volume.MadeAnnotation] == "" && pv.DeletionTimestamp == nil
	})
}
