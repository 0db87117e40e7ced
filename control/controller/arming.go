package controller

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// sameAttempt is for how long further changes of a template count as mending an update that has not served. They get no
// Checkpoint of their own, which would have the data that the failed version has left.
const sameAttempt = time.Hour

// checkpointAccess reads Checkpoints from the API and never from a cache: a pod must wait for one that was armed just
// now. It costs nothing while there are none. It may be used concurrently.
type checkpointAccess struct {
	kinds   Kinds
	logger  *slog.Logger
	pods    corelisters.PodLister
	connect func() (adminClients, error)
}

type adminClients struct {
	api         kubernetes.Interface
	checkpoints *checkpoint.Client
}

func newCheckpointAccess(e *env) *checkpointAccess {
	connect := func() (adminClients, error) {
		api, err := e.adminClient()
		if err != nil {
			return adminClients{}, err
		}
		objects, err := dynamic.NewForConfig(e.cfg.ClientConfig("system:rookery-controller", "system:masters"))
		if err != nil {
			return adminClients{}, fmt.Errorf("make client: %w", err)
		}
		return adminClients{api, checkpoint.ClientOf(api, objects)}, nil
	}
	return &checkpointAccess{e.cfg.Kinds, e.logger, e.Core().V1().Pods().Lister(), sync.OnceValues(connect)}
}

// in returns those of a namespace. There are none while the kind is not defined.
func (a *checkpointAccess) in(ctx context.Context, namespace string) ([]*checkpoint.Checkpoint, error) {
	if a.kinds.Unused(checkpoint.Resource().GroupResource()) {
		return nil, nil
	}
	admin, err := a.connect()
	if err != nil {
		return nil, err
	}
	all, err := admin.checkpoints.List(ctx, namespace)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("list the Checkpoints of namespace %s: %w", namespace, err)
	}
	return all, nil
}

// holds tells whether a restore keeps the pods of a workload from starting.
func (a *checkpointAccess) holds(ctx context.Context, w workload) (bool, error) {
	all, err := a.in(ctx, w.GetNamespace())
	return slices.ContainsFunc(checkpoint.Of(all, w.Kind, w.GetName()), func(cp *checkpoint.Checkpoint) bool {
		return cp.Holding() && cp.Affects(w.Kind, w.GetName())
	}), err
}

// armFor arms a Checkpoint before a workload gets pods of a revision, if that is an update of one with replicated
// volumes. Only an error that a retry may mend holds the update up.
func (a *checkpointAccess) armFor(ctx context.Context, w workload, revision string) error {
	set, _ := w.Object.(*appsv1.StatefulSet)
	hasData := mountsClaim(&w.Template.Spec) || set != nil && len(set.Spec.VolumeClaimTemplates) > 0 ||
		len(checkpoint.Links(w.Template.Annotations)) > 0
	if checkpoint.OptedOut(w) || !hasData {
		return nil
	}
	admin, err := a.connect()
	if err != nil {
		return err
	}
	cp, err := a.draft(ctx, admin, w, revision)
	if err == nil && cp != nil {
		_, err = admin.checkpoints.Create(ctx, cp)
	}
	switch {
	case err == nil:
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		w.tell(ctx, admin.api, a.logger, corev1.EventTypeWarning, "NoCheckpoint", "The workload is updated without a checkpoint: %v",
			err)
	default:
		return fmt.Errorf("arm a Checkpoint for %s: %w", w, err)
	}
	return nil
}

func mountsClaim(spec *corev1.PodSpec) bool {
	return slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil })
}

// draft returns the Checkpoint to create, or nil.
func (a *checkpointAccess) draft(ctx context.Context, admin adminClients, w workload, revision string) (
	*checkpoint.Checkpoint, error) {
	of := checkpoint.Workload{Namespace: w.GetNamespace(), Kind: w.Kind, Name: w.GetName()}
	history, err := admin.checkpoints.History(ctx, of)
	if err != nil || !slices.ContainsFunc(history.Versions, func(v checkpoint.Version) bool { return v.Revision != revision }) {
		return nil, err
	}
	claims, err := admin.checkpoints.Coverable(ctx, of.Namespace, []checkpoint.Workload{of})
	if err != nil || len(claims) == 0 {
		return nil, err
	}
	all, err := a.in(ctx, of.Namespace)
	if err != nil || covered(all, of, revision, time.Now()) {
		return nil, err
	}
	pods, err := a.pods.Pods(of.Namespace).List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	if of.Revision = history.DataRevision(of, checkpoint.Last(all, of.Kind, of.Name), pods); of.Revision == revision {
		return nil, nil
	}
	// A Compose service keeps its images at a restart. Any other workload may pull a new version.
	if w.GetLabels()[projectLabel] != "" && onlyRestarts(&history.Version(of.Revision).Template, w.Template) {
		return nil, nil
	}
	for _, v := range history.Version(of.Revision).Template.Spec.Volumes { // the new version may have dropped one
		if v.PersistentVolumeClaim != nil && !slices.Contains(claims, v.PersistentVolumeClaim.ClaimName) {
			claims = append(claims, v.PersistentVolumeClaim.ClaimName)
		}
	}
	followed, err := followsSource(ctx, admin.api, w) // which would write the template again
	if err != nil {
		return nil, err
	}
	prefix := strings.TrimRight(fmt.Sprintf("%.40s", of.Name), ".-") + time.Now().UTC().Format("-20060102-150405-")
	return &checkpoint.Checkpoint{
		ObjectMeta: metav1.ObjectMeta{Namespace: of.Namespace, GenerateName: prefix},
		Spec:       checkpoint.Spec{Workloads: []checkpoint.Workload{of}, Claims: claims, Armed: true, Required: !followed},
	}, nil
}

// onlyRestarts tells whether two templates differ only in the time of a restart.
func onlyRestarts(was, next *corev1.PodTemplateSpec) bool {
	const restarted = "kubectl.kubernetes.io/restartedAt"
	was, next = was.DeepCopy(), next.DeepCopy()
	delete(was.Annotations, restarted)
	delete(next.Annotations, restarted)
	return equality.Semantic.DeepEqual(was, next)
}

// projectLabel is on the objects of a Compose project.
const projectLabel = "compose.rookery.io/project"

// followsSource tells whether a Source has applied a workload. Of a Compose project, only the record says so.
func followsSource(ctx context.Context, api kubernetes.Interface, w metav1.Object) (_ bool, err error) {
	if w.GetLabels()[projectLabel] != "" {
		w, err = api.CoreV1().ConfigMaps(w.GetNamespace()).Get(ctx, "compose-project", metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil && w.GetLabels()[workloads.SourceLabel] != "", err
}

// covered tells whether the change of a workload to a revision belongs to an update that has a Checkpoint.
func covered(all []*checkpoint.Checkpoint, w checkpoint.Workload, revision string, now time.Time) bool {
	if slices.ContainsFunc(checkpoint.Of(all, w.Kind, w.Name), func(cp *checkpoint.Checkpoint) bool {
		open := cp.Spec.Armed && cp.Spec.By != "" && cp.DeletionTimestamp == nil && !cp.RestoredFor(w.Kind, w.Name)
		was, _ := cp.Workload(w.Kind, w.Name)
		newer := revision != was.Revision && cp.Spec.Undo.Spares(w.Kind+"/"+w.Name, revision)
		return open || cp.Pending() || cp.TakesBack(w.Kind, w.Name) && !newer
	}) {
		return true
	}
	last := checkpoint.Last(all, w.Kind, w.Name)
	if last == nil || last.Status.Phase != checkpoint.Taken || last.DeletionTimestamp != nil || last.Status.Outcome.Served ||
		last.GroupOf(w.Kind, w.Name).Served || now.Sub(last.Status.TakenAt.Time) > sameAttempt {
		return false
	}
	was, _ := last.Workload(w.Kind, w.Name)
	mending := last.Undecided() && !last.GroupOf(w.Kind, w.Name).OldServes &&
		slices.Contains(last.Status.Outcome.Changed, w.Kind+"/"+w.Name)
	return was.Revision == revision || mending && last.LeaderUndoes() && last.Spec.Undo == nil
}

// armForSet is armFor if a write makes a ReplicaSet the newest, or gives it its first pods. stored is nil for a new one.
func (a *checkpointAccess) armForSet(ctx context.Context, d *appsv1.Deployment, stored, set *appsv1.ReplicaSet) error {
	if stored != nil && stored.Annotations[util.RevisionAnnotation] == set.Annotations[util.RevisionAnnotation] &&
		(ptr.Deref(stored.Spec.Replicas, 1) > 0 || ptr.Deref(set.Spec.Replicas, 1) == 0) {
		return nil
	}
	w, _ := templated(d)
	return a.armFor(ctx, w, set.Labels[appsv1.DefaultDeploymentUniqueLabelKey])
}
