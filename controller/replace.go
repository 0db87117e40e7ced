package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/fence"
	"github.com/rundigitalplatform/rookery/volume"
)

// Leases tells when the pods of a peer that is cut off are dead. Package fence has it.
type Leases interface {
	// Take tells whether nothing runs on a peer any more that must not run twice, or in how long that may be
	// so. If it is, nothing starts there before Give.
	Take(peer string) (free bool, in time.Duration)
	Give(peer string)
}

// leftovers are what of a dead peer has to go on elsewhere.
type leftovers struct {
	pods    []*corev1.Pod
	volumes []*corev1.PersistentVolume // replicated
}

type replacer struct {
	*env
	writer  kubernetes.Interface // may change volumes
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	events  record.EventRecorder
	owed    map[string]bool // peers that get no lease before it is known what became of their pods and volumes
	told    map[string]string
}

// runReplace deletes pods that must not run twice from peers that are cut off, so that others are made, and
// gives their volumes another home. Pods of other workloads are replaced without waiting for that.
func runReplace(ctx context.Context, e *env) error {
	if e.cfg.Leases == nil {
		<-ctx.Done()
		return nil
	}
	client, err := kubernetes.NewForConfig(e.cfg.ClientConfig("system:rookery-controller", "system:masters"))
	if err != nil {
		return fmt.Errorf("make client: %w", err)
	}
	pods, nodes := e.Core().V1().Pods(), e.Core().V1().Nodes()
	claims, volumes := e.Core().V1().PersistentVolumeClaims(), e.Core().V1().PersistentVolumes()
	w := newWaker()
	if err := w.on(nodes.Informer()); err != nil {
		return err
	}
	members, cancel := e.cfg.Members.Subscribe()
	defer cancel()
	if err := e.synced(ctx, pods.Informer(), nodes.Informer(), claims.Informer(), volumes.Informer()); err != nil {
		return err
	}
	events := record.NewBroadcaster()
	events.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")})
	defer events.Shutdown()
	r := &replacer{
		env: e, writer: client, claims: claims.Lister(), volumes: volumes.Lister(), owed: map[string]bool{}, told: map[string]string{},
		events: events.NewRecorder(scheme.Scheme, corev1.EventSource{Component: volume.Driver}),
	}
	e.loop(ctx, w, members, tick, func(ctx context.Context) error {
		allPods, err1 := pods.Lister().List(labels.Everything())
		allVolumes, err2 := volumes.Lister().List(labels.Everything())
		allNodes, err3 := nodes.Lister().List(labels.Everything())
		if err := errors.Join(err1, err2, err3); err != nil {
			return fmt.Errorf("list pods, volumes and nodes: %w", err)
		}
		return r.reconcile(ctx, stranded(allPods, allVolumes, allNodes, e.cfg.Members.Snapshot(), r.once, r.waits), w.wake)
	})
	return nil
}

func (r *replacer) once(pod *corev1.Pod) bool { return volume.RunsOnce(pod, r.claims, r.volumes) }

// waits tells whether a volume is to wait for its home.
func (r *replacer) waits(pv *corev1.PersistentVolume) bool {
	if r.cfg.Copies == nil || pv.Spec.ClaimRef == nil {
		return true
	}
	claim, err := r.claims.PersistentVolumeClaims(pv.Spec.ClaimRef.Namespace).Get(pv.Spec.ClaimRef.Name)
	return err != nil || claim.Annotations[volume.FailoverAnnotation] == volume.FailoverWait
}

func (r *replacer) reconcile(ctx context.Context, now map[string]*leftovers, wake func()) error {
	for node := range r.owed {
		if now[node] == nil {
			r.cfg.Leases.Give(node)
			delete(r.owed, node)
		}
	}
	var errs []error
	for node, l := range now {
		free, in := r.cfg.Leases.Take(node)
		if !free {
			time.AfterFunc(in, wake)
			continue
		}
		err := errors.Join(r.deletePods(ctx, l.pods, "its peer is cut off, and has stopped it"), r.rehome(ctx, l.volumes))
		if err != nil {
			errs, r.owed[node] = append(errs, err), true
			continue
		}
		r.cfg.Leases.Give(node)
		delete(r.owed, node)
	}
	return errors.Join(errs...)
}

// rehome gives volumes to the peers with their newest copies. One without a copy waits.
func (r *replacer) rehome(ctx context.Context, volumes []*corev1.PersistentVolume) error {
	members := r.cfg.Members.Snapshot()
	var errs []error
	for _, pv := range volumes {
		from := volume.Home(pv)
		pv, err := r.writer.CoreV1().PersistentVolumes().Get(ctx, pv.Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) || err == nil && volume.Home(pv) != from {
			continue // the informer is late
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("move volume: %w", err))
			continue
		}
		to, newest, err := rescue(ctx, pv, r.cfg.Copies, func(peer string) bool { return members[peer].Liveness == Alive })
		if err != nil {
			r.tell(pv, corev1.EventTypeWarning, "NoCopy", fmt.Sprintf("The volume waits for %s, which is cut off: %v", from, err))
			continue
		}
		volume.Move(pv, to, newest.ID, false)
		if _, err := r.writer.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{}); err != nil {
			errs = append(errs, fmt.Errorf("move volume %s: %w", pv.Name, err))
			continue
		}
		r.tell(pv, corev1.EventTypeWarning, "MovedFromCopy", fmt.Sprintf("%s is cut off: the volume goes on at %s with the copy of %s. What was written after that is kept on %s until it is back",
			from, to, newest.Taken.UTC().Format(time.RFC3339), from))
	}
	return errors.Join(errs...)
}

// tell makes an event of a volume and of its claim, once.
func (r *replacer) tell(pv *corev1.PersistentVolume, kind, reason, message string) {
	if r.told[pv.Name] == message {
		return
	}
	r.told[pv.Name] = message
	r.logger.Warn("replicated volume", "volume", pv.Name, "message", message)
	r.events.Event(pv, kind, reason, message)
	r.events.Event(pv.Spec.ClaimRef, kind, reason, message)
}

// stranded is what has to leave peers that are dead: pods that must not run twice and were evicted, and
// replicated volumes that need not wait. By node.
func stranded(pods []*corev1.Pod, volumes []*corev1.PersistentVolume, nodes []*corev1.Node, members map[string]Member,
	once func(*corev1.Pod) bool, waits func(*corev1.PersistentVolume) bool) map[string]*leftovers {
	if !mostVotersLive(members) {
		return nil // it is this peer that is cut off
	}
	dead, known := map[string]bool{}, map[string]bool{}
	for _, n := range nodes {
		known[n.Name] = true
		dead[n.Name] = n.Annotations[fence.Annotation] != "" && members[n.Name].Liveness == Dead
	}
	all := map[string]*leftovers{}
	of := func(node string) *leftovers {
		if all[node] == nil {
			all[node] = &leftovers{}
		}
		return all[node]
	}
	for _, pod := range pods {
		if dead[pod.Spec.NodeName] && pod.DeletionTimestamp != nil && once(pod) {
			l := of(pod.Spec.NodeName)
			l.pods = append(l.pods, pod)
		}
	}
	for _, pv := range volumes {
		home := volume.Home(pv)
		_, member := members[home]
		removed := home != "" && !known[home] && !member
		if volume.Kind(pv) == volume.KindReplicated && (dead[home] || removed) && !waits(pv) {
			l := of(home)
			l.volumes = append(l.volumes, pv)
		}
	}
	return all
}
