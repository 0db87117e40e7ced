package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/controller/deployment/util"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// numbering gives the new pods with options of ReplicaSets, DaemonSets and Jobs their identity: see package replica. It
// may be used concurrently.
type numbering struct {
	pods        corelisters.PodLister
	sets        appslisters.ReplicaSetLister
	deployments appslisters.DeploymentLister
	own         kubernetes.Interface

	mu sync.Mutex
	// issued are the numbers of pods that the cache does not have yet, and since when.
	issued map[issue]time.Time
}

type issue struct {
	owner  types.UID
	number int
}

const (
	// issueTime is how long a number is kept for a pod that has not been seen, as after a watch was cut.
	issueTime = time.Minute
	// handoverTime is how long a new pod waits for a number. Then its ReplicaSet tries again.
	handoverTime = 5 * time.Second
)

// withNumbers returns a client for the controller of ReplicaSets, DaemonSets or Jobs.
func withNumbers(e *env, client kubernetes.Interface) (kubernetes.Interface, error) {
	own, err := e.adminClient() // those controllers may not read or label Deployments
	if err != nil {
		return nil, err
	}
	n := &numbering{
		pods: corelisters.NewPodLister(allPodsOf(e).GetIndexer()), sets: e.Apps().V1().ReplicaSets().Lister(),
		deployments: e.Apps().V1().Deployments().Lister(), own: own, issued: map[issue]time.Time{},
	}
	if _, err := allPodsOf(e).AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: func(obj any) {
		if pod, is := obj.(*corev1.Pod); is && replica.Number(pod) != 0 {
			n.forget(pod)
		}
	}}); err != nil {
		return nil, fmt.Errorf("watch pods: %w", err)
	}
	return podHooks{create: n.create, delete: n.delete}.around(client), nil
}

func (n *numbering) create(ctx context.Context, pods namespacedPods, pod *corev1.Pod, o metav1.CreateOptions) (*corev1.Pod, error) {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || pod.Annotations[podoptions.Annotation] == "" {
		return pods.Create(ctx, pod, o)
	}
	workload, err := n.workloadOf(ctx, pods.namespace, pod)
	if err != nil {
		return nil, err
	}
	number, err := n.await(ctx, pods.namespace, owner.UID, workload, replica.Number(pod))
	if err != nil {
		return nil, err
	}
	var created *corev1.Pod
	pod = pod.DeepCopy()
	if layers := workload.GetAnnotations()[keptlayers.Annotation]; layers != "" && rerun.Applies(pod) {
		pod.Annotations[keptlayers.Annotation] = layers // ended pods leave the API before their peer has their layers ready
	}
	if err = n.become(ctx, pod, pods.namespace, workload, number); err == nil {
		created, err = pods.Create(ctx, pod, o)
	}
	if err != nil {
		n.forget(pod)
	}
	return created, err
}

// become makes a new pod a replica, behind a gate if it may have to wait for another one.
func (n *numbering) become(ctx context.Context, pod *corev1.Pod, namespace string, workload metav1.Object, number int) error {
	pod.Namespace = namespace
	if err := replica.Become(pod, workload, number); err != nil {
		return err
	}
	err := replica.MountClaims(pod, workload, func(name string) (bool, error) { // a cache may lack one that came just before
		claim, err := n.own.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return false, fmt.Errorf("read the claim %s of a new pod: %w", name, err)
		}
		return err == nil && claim.DeletionTimestamp == nil, nil
	})
	waits := replica.FollowsFirst(pod) || lastUser(pod, workload, n.podsIn(namespace)) != nil
	if waits && pod.Spec.NodeName == "" && !podoptions.Gated(&pod.Spec) {
		pod.Spec.SchedulingGates = append(pod.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: podoptions.Gate})
	}
	return err
}

// workloadOf reads the workload of a pod. A cache might not know yet that a user has started a replica.
func (n *numbering) workloadOf(ctx context.Context, namespace string, pod *corev1.Pod) (workload metav1.Object, err error) {
	switch kind, name := workloads.Of(pod); kind {
	case "Deployment":
		workload, err = n.own.AppsV1().Deployments(namespace).Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
	case "DaemonSet":
		workload, err = n.own.AppsV1().DaemonSets(namespace).Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
	case "Job":
		workload, err = n.own.BatchV1().Jobs(namespace).Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
	}
	if workload == nil || apierrors.IsNotFound(err) {
		return &metav1.ObjectMeta{}, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the workload of a new pod: %w", err)
	}
	return workload, nil
}

// await returns the number of a new pod. In an update that stops first, a replica with claims of its own takes the place
// of one that has gone. Their ReplicaSets are scaled at nearly the same time, so it may have to wait for that.
func (n *numbering) await(ctx context.Context, namespace string, owner types.UID, workload metav1.Object, wanted int) (int, error) {
	owners, most := []types.UID{owner}, math.MaxInt
	if d, is := workload.(*appsv1.Deployment); is && len(replica.Claims(d)) > 0 && util.MaxSurge(*d) == 0 {
		sets, _ := n.sets.ReplicaSets(namespace).List(labels.Everything()) // a cache cannot fail
		for _, set := range sets {
			if set.UID != owner && metav1.IsControlledBy(set, d) && len(n.replicasOf(namespace, set.UID)) > 0 {
				owners, most = append(owners, set.UID), int(*d.Spec.Replicas)
			}
		}
	}
	for began := time.Now(); ; {
		if number := n.take(namespace, owners, workload, wanted, most); number != 0 {
			return number, nil
		} else if time.Since(began) > handoverTime || !backoff.Sleep(ctx, handoverTime/250) {
			return 0, fmt.Errorf("all %d replicas of %s still have a pod", most, workload.GetName())
		}
	}
}

// take issues a number to the first of the owners: the wanted one if none of them has it, else the lowest that is free.
// It returns 0 in place of one above most.
func (n *numbering) take(namespace string, owners []types.UID, workload metav1.Object, wanted, most int) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	taken := map[int]bool{0: true}
	for _, owner := range owners {
		for _, r := range n.replicasOf(namespace, owner) {
			taken[r.Number] = taken[r.Number] || !rerun.Replaced(workload, r.Pod)
		}
	}
	maps.DeleteFunc(n.issued, func(_ issue, at time.Time) bool { return time.Since(at) > issueTime })
	for i := range n.issued {
		taken[i.number] = taken[i.number] || slices.Contains(owners, i.owner)
	}
	if taken[wanted] || wanted > most {
		wanted = replica.Free(taken)
	}
	if wanted > most {
		return 0
	}
	n.issued[issue{owners[0], wanted}] = time.Now()
	return wanted
}

func (n *numbering) forget(pod *corev1.Pod) {
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.issued, issue{owner.UID, replica.Number(pod)})
	}
}

func (n *numbering) podsIn(namespace string) []*corev1.Pod {
	pods, _ := n.pods.Pods(namespace).List(labels.Everything()) // a cache cannot fail
	return pods
}

// replicasOf returns those that a controller counts.
func (n *numbering) replicasOf(namespace string, owner types.UID) []replica.Replica {
	return replica.Of(slices.DeleteFunc(n.podsIn(namespace), func(pod *corev1.Pod) bool {
		its := metav1.GetControllerOfNoCopy(pod)
		return its == nil || its.UID != owner || !replica.Live(pod)
	}))
}

// delete has a Deployment that is scaled down lose its highest numbers, as under Docker, whichever pod its ReplicaSet
// has chosen. Only a pod that has not started goes first, if the replicas are alike, as does any in an update.
func (n *numbering) delete(ctx context.Context, pods namespacedPods, name string, o metav1.DeleteOptions) error {
	chosen, err := n.pods.Pods(pods.namespace).Get(name)
	if err != nil || replica.Number(chosen) == 0 {
		return pods.Delete(ctx, name, o)
	}
	deployment, set := n.scaledDown(chosen)
	if deployment == nil {
		return pods.Delete(ctx, name, o)
	}
	all := n.replicasOf(pods.namespace, set.UID)
	surplus := all[min(len(all), int(*set.Spec.Replicas)):]
	isChosen := func(r replica.Replica) bool { return r.Pod.UID == chosen.UID }
	notes := deployment.Annotations
	alike := notes[replica.ClaimsAnnotation]+notes[replica.InitAnnotation]+notes[replica.FirstAnnotation] == ""
	if alike && (chosen.Status.Phase != corev1.PodRunning || slices.ContainsFunc(all, isPending)) ||
		slices.ContainsFunc(surplus, isChosen) || slices.ContainsFunc(all, choosesItself) {
		surplus = []replica.Replica{{Pod: chosen, Number: replica.Number(chosen)}}
	}
	for _, r := range surplus {
		if err := n.release(ctx, deployment, r.Number); err != nil {
			return err
		}
		if err := pods.Delete(ctx, r.Pod.Name, o); isChosen(r) || err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return apierrors.NewNotFound(corev1.Resource("pods"), name) // so the controller does not wait for that one to go
}

// choosesItself tells whether something else than its number says if a replica is the next to go.
func choosesItself(r replica.Replica) bool {
	return r.Outgoing || r.Pod.Annotations[corev1.PodDeletionCost] != ""
}

func isPending(r replica.Replica) bool { return r.Pod.Status.Phase == corev1.PodPending }

// scaledDown returns the Deployment and the ReplicaSet of a pod if it has their present template, or nil.
func (n *numbering) scaledDown(pod *corev1.Pod) (*appsv1.Deployment, *appsv1.ReplicaSet) {
	kind, name := workloads.Of(pod)
	if kind != "Deployment" {
		return nil, nil
	}
	deployment, err1 := n.deployments.Deployments(pod.Namespace).Get(name)
	set, err2 := n.sets.ReplicaSets(pod.Namespace).Get(metav1.GetControllerOfNoCopy(pod).Name)
	if err1 != nil || err2 != nil || util.FindNewReplicaSet(deployment, []*appsv1.ReplicaSet{set}) == nil {
		return nil, nil
	}
	return deployment, set
}

// release forgets that a user has halted a replica, so that the next with its number runs.
func (n *numbering) release(ctx context.Context, deployment *appsv1.Deployment, number int) error {
	gone := map[string]any{}
	for label, of := range replica.Halted(deployment) {
		if of == number {
			gone[label] = nil
		}
	}
	if len(gone) == 0 {
		return nil
	}
	patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{"labels": gone}}) // strings always encode
	_, err := n.own.AppsV1().Deployments(deployment.Namespace).Patch(ctx, deployment.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("forget replica %d of Deployment %s: %w", number, deployment.Name, err)
	}
	return nil
}
