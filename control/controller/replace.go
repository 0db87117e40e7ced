package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Leases tells when the pods of a peer that is cut off are dead. Package fence has it.
type Leases interface {
	// Take tells whether nothing runs on a peer any more that must not run twice, or in how long that may be
	// so. If it is, nothing starts there before Give.
	Take(peer string) (free bool, in time.Duration)
	Give(peer string)
}

type replacer struct {
	*env
	writer  kubernetes.Interface // may change volumes
	kept    snapshots.Interface
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	events  record.EventRecorder
	owed    map[string]bool            // peers that get no lease before it is known what became of their pods and volumes
	told    map[string]lifecycle.Event // the last one, by volume
}

// runReplace deletes pods that must not run twice from peers that are cut off, so that others are made, and
// gives their volumes another home. Pods of other workloads are replaced without waiting for that.
func runReplace(ctx context.Context, e *env) error {
	if e.cfg.Leases == nil {
		<-ctx.Done()
		return nil
	}
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	kept, err := snapshotClient(e.cfg)
	if err != nil {
		return err
	}
	pods, nodes := e.Core().V1().Pods(), e.Core().V1().Nodes()
	claims, volumes := e.Core().V1().PersistentVolumeClaims(), e.Core().V1().PersistentVolumes()
	w := newWaker()
	evicted := cache.FilteringResourceEventHandler{Handler: w.handler(), FilterFunc: func(obj any) bool {
		pod, is := obj.(*corev1.Pod)
		return is && pod.DeletionTimestamp != nil && e.cfg.Members.Snapshot()[pod.Spec.NodeName].Liveness != Alive
	}}
	_, err = pods.Informer().AddEventHandler(evicted)
	if err := errors.Join(err, w.on(nodes.Informer()), w.on(volumes.Informer())); err != nil {
		return err
	}
	members, cancel := e.cfg.Members.Subscribe()
	defer cancel()
	if err := e.synced(ctx, pods.Informer(), nodes.Informer(), claims.Informer(), volumes.Informer()); err != nil {
		return err
	}
	events, stop := newRecorder(client, volume.Driver)
	defer stop()
	r := &replacer{
		env: e, writer: client, kept: kept, claims: claims.Lister(), volumes: volumes.Lister(), owed: map[string]bool{}, told: map[string]lifecycle.Event{},
		events: events,
	}
	e.loop(ctx, w, members, tick, func(ctx context.Context) error {
		allPods, err1 := pods.Lister().List(labels.Everything())
		allVolumes, err2 := volumes.Lister().List(labels.Everything())
		allNodes, err3 := nodes.Lister().List(labels.Everything())
		if err := errors.Join(err1, err2, err3); err != nil {
			return fmt.Errorf("list pods, volumes and nodes: %w", err)
		}
		return r.reconcile(ctx, allPods, allVolumes, allNodes, w.wake)
	})
	return nil
}

// reconcile fences the dead peers that have something to be replaced, and replaces it.
func (r *replacer) reconcile(ctx context.Context, pods []*corev1.Pod, volumes []*corev1.PersistentVolume, nodes []*corev1.Node, wake func()) error {
	peers := r.peers(nodes)
	t := triage{nodes: nodes, pods: pods, claims: r.claims, volumes: r.volumes}
	overdue, next := t.overdue(time.Now())
	if !next.IsZero() && time.Until(next) <= tick {
		time.AfterFunc(time.Until(next), wake)
	}
	pods = withoutOverdue(pods, overdue)
	users := t.undeleted(pods, time.Now())
	evicted, s := stranded(users, peers, r.once), r.steward(ctx, users, volumes, peers)
	for pod, reprieve := range overdue {
		if node := pod.Spec.NodeName; reprieve == untilFenced && peers[node].Dead {
			evicted[node] = append(evicted[node], pod)
		}
	}
	fence, work := map[string]bool{}, false
	for node := range evicted {
		fence[node] = true
	}
	for _, a := range lifecycle.Lead(&s.view) {
		if work = work || a.Kind != lifecycle.Fence; a.Kind == lifecycle.Fence {
			fence[a.Peer] = true
		}
	}
	for node := range r.owed {
		if !fence[node] {
			r.cfg.Leases.Give(node)
			delete(r.owed, node)
		}
	}
	var errs []error
	fenced := map[string]bool{}
	for _, node := range slices.Sorted(maps.Keys(fence)) {
		if free, in := r.cfg.Leases.Take(node); !free {
			time.AfterFunc(in, wake)
			continue
		}
		fenced[node], r.owed[node] = true, true
		errs = append(errs, r.remove(ctx, evicted[node]))
	}
	errs = append(errs, r.redirect(ctx, pods, s.view.Records), r.failLostJobPods(ctx, pods, peers))
	if len(s.view.Records) > 0 && (work || len(fenced) > 0) {
		errs = append(errs, r.failOver(ctx, users, peers, fenced, func(next lifecycle.Record) (left []*corev1.Pod) {
			for pod := range overdue {
				if node := pod.Spec.NodeName; fenced[node] && next.Primary() != node && t.uses(pod, next.Name) {
					left = append(left, pod)
				}
			}
			return left
		}))
	}
	if err := errors.Join(errs...); err != nil {
		return err // what was written may not be known: they get no lease yet
	}
	for node := range fenced {
		r.cfg.Leases.Give(node)
		delete(r.owed, node)
	}
	return nil
}

// remove deletes pods of a fenced peer by force. Those that had a reprieve are evicted first, for their successors' sake.
func (r *replacer) remove(ctx context.Context, pods []*corev1.Pod) error {
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil {
			continue
		}
		if err := r.disrupt(ctx, r.events, pod, byTaint()); err != nil && !stale(err) {
			r.logger.Warn("a pod is deleted without an eviction", "namespace", pod.Namespace, "pod", pod.Name, "err", err)
		}
	}
	return r.deletePods(ctx, pods, "its peer is cut off, and has stopped it")
}

// patient is for how long a new pod may wait for a volume that cannot be sent to its node.
const patient = 20 * time.Second

// redirect deletes the pods that wait for a volume on a node to which it cannot be sent, if they are made anew. The
// scheduler puts the next ones elsewhere.
func (r *replacer) redirect(ctx context.Context, pods []*corev1.Pod, records []lifecycle.Record) (err error) {
	if !slices.ContainsFunc(records, func(record lifecycle.Record) bool { return len(record.Refusing) > 0 }) {
		return nil
	}
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil || metav1.GetControllerOf(pod) == nil || time.Since(pod.CreationTimestamp.Time) < patient ||
			pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			continue
		}
		refused := slices.ContainsFunc(volume.UsedBy(pod, r.claims, r.volumes), func(pv *corev1.PersistentVolume) bool {
			return slices.Contains(volume.RecordOf(pv, nil).Refusing, pod.Spec.NodeName)
		})
		if !refused {
			continue
		}
		same := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}}
		if failed := r.client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, same); failed == nil {
			r.events.Eventf(pod, corev1.EventTypeWarning, "VolumeCannotFollow", "Its volume cannot be sent to %s: the pod is replaced", pod.Spec.NodeName)
		} else if !stale(failed) {
			err = errors.Join(err, fmt.Errorf("delete pod %s/%s: %w", pod.Namespace, pod.Name, failed))
		}
	}
	return err
}

// failOver does what package lifecycle says, of the volumes as they are now: the informer may be late. It removes
// the pods that a record leaves behind before it writes that.
func (r *replacer) failOver(ctx context.Context, pods []*corev1.Pod, peers map[string]lifecycle.Peer, fenced map[string]bool,
	leftBy func(lifecycle.Record) []*corev1.Pod,
) error {
	list, err := r.writer.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	volumes := make([]*corev1.PersistentVolume, len(list.Items))
	for i := range list.Items {
		volumes[i] = &list.Items[i]
	}
	s := r.steward(ctx, pods, volumes, peers)
	s.view.Fenced = fenced
	write := s.write
	s.write = func(ctx context.Context, next lifecycle.Record) error {
		if err := r.remove(ctx, leftBy(next)); err != nil {
			return err
		}
		return write(ctx, next)
	}
	return s.run(ctx, lifecycle.Lead)
}

// steward is one for the volumes whose primary is gone.
func (r *replacer) steward(ctx context.Context, pods []*corev1.Pod, volumes []*corev1.PersistentVolume, peers map[string]lifecycle.Peer) *steward {
	if peers == nil || r.cfg.Copies == nil {
		volumes = nil
	}
	s := r.volumeSteward(r.writer, volumes, r.claims)
	s.view.Peers = peers
	if slices.ContainsFunc(s.view.Records, func(record lifecycle.Record) bool { return !peers[record.Primary()].Alive }) {
		s.view.Pods = volume.PodsOf(pods, r.claims, r.volumes)
		s.view.Records = volume.SortRecords(append(s.view.Records, r.origins(ctx, s.view.Records)...))
	}
	s.tell = func(name string, event lifecycle.Event) {
		i := slices.IndexFunc(volumes, func(pv *corev1.PersistentVolume) bool { return volume.Name(pv) == name })
		r.tell(volumes[i], event)
	}
	return s
}

// origins are the snapshots with which volumes are about to begin. They are there to be read.
func (r *replacer) origins(ctx context.Context, records []lifecycle.Record) (all []lifecycle.Record) {
	for _, record := range records {
		if record.Made || !strings.HasPrefix(record.Source.Name, volume.ContentPrefix) {
			continue
		}
		content, err := r.kept.SnapshotV1().VolumeSnapshotContents().Get(ctx, record.Source.Name, metav1.GetOptions{})
		if err != nil {
			r.logger.Warn("it is not known who else has the snapshot that a volume begins with", "volume", record.Name, "err", err)
		} else if origin, ours := volume.RecordOfContent(content); ours {
			origin.Awaiting = true // nothing is planned for it here
			all = append(all, origin)
		}
	}
	return all
}

// once tells whether a pod on a dead peer is to be deleted by force. That of a volume which waits is, too, once a person
// has had the volume go on elsewhere.
func (r *replacer) once(pod *corev1.Pod) bool {
	if volume.RunsOnce(pod, r.claims, r.volumes) && !volume.Pinned(pod, r.claims, r.volumes) {
		return true
	}
	return slices.ContainsFunc(volume.UsedBy(pod, r.claims, r.volumes), func(pv *corev1.PersistentVolume) bool {
		return volume.Kind(pv) == volume.KindReplicated && volume.Home(pv) != pod.Spec.NodeName
	})
}

// tell makes an event of a volume and of its claim, once.
func (r *replacer) tell(pv *corev1.PersistentVolume, event lifecycle.Event) {
	if r.told[pv.Name] == event {
		return
	}
	r.told[pv.Name] = event
	r.logger.Warn("replicated volume", "volume", pv.Name, "message", event.Message)
	volume.Tell(r.events, pv, event)
}

// stranded are the pods that were evicted from dead peers and must not run twice, by node.
func stranded(pods []*corev1.Pod, peers map[string]lifecycle.Peer, once func(*corev1.Pod) bool) map[string][]*corev1.Pod {
	all := map[string][]*corev1.Pod{}
	for _, pod := range pods {
		if node := pod.Spec.NodeName; peers[node].Dead && pod.DeletionTimestamp != nil && once(pod) {
			all[node] = append(all[node], pod)
		}
	}
	return all
}
