package controller

import (
	"context"
	"fmt"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	appsinformers "k8s.io/client-go/informers/apps/v1"
	"k8s.io/client-go/kubernetes"
	typedappsv1 "k8s.io/client-go/kubernetes/typed/apps/v1"
	appslisters "k8s.io/client-go/listers/apps/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/controller/replicaset"
)

// progressEvery is how often a ReplicaSet tells that more of its pods are there or ready. Kubernetes' controller would
// write that for each pod, and the Deployment's again: two entries in the log of every peer.
const progressEvery = time.Second

func runReplicaSet(ctx context.Context, e *env) error {
	sets := e.Apps().V1().ReplicaSets()
	p := &pacer{sets: sets.Lister(), recent: map[types.UID]bool{}}
	pods := allPodsOf(e)
	s := &succession{pods: pods.GetIndexer(), members: e.cfg.Members, left: map[types.UID]*predecessor{}}
	if _, err := pods.AddEventHandler(s.handler()); err != nil {
		return fmt.Errorf("watch pods: %w", err)
	}
	numbered, err := withNumbers(e, podHooks{delete: s.delete}.around(withGates(e, e.client)))
	if err != nil {
		return err
	}
	client := pacedClient{podHooks{create: s.create}.around(numbered), p}
	c := replicaset.NewReplicaSetController(ctx, pacedSource{sets, p}, withoutSurplus(e), client, replicaset.BurstReplicas)
	return e.runWorkers(ctx, c.Run, workers)
}

// isProgress tells whether all that is new in the status of set is that it is nearer to having its pods ready, and not there.
func isProgress(was appsv1.ReplicaSetStatus, set *appsv1.ReplicaSet) bool {
	now := set.Status
	if now.Replicas < was.Replicas || now.ReadyReplicas < was.ReadyReplicas || now.AvailableReplicas < was.AvailableReplicas {
		return false
	}
	was.Replicas, was.FullyLabeledReplicas, was.ReadyReplicas, was.AvailableReplicas = now.Replicas, now.FullyLabeledReplicas, now.ReadyReplicas, now.AvailableReplicas
	return now.ReadyReplicas < *set.Spec.Replicas && equality.Semantic.DeepEqual(was, now)
}

// pacer limits how often progress is written. It may be used concurrently.
type pacer struct {
	sets       appslisters.ReplicaSetLister
	controller cache.ResourceEventHandler // an update makes it look at a ReplicaSet again

	mu     sync.Mutex
	recent map[types.UID]bool // whose progress was written within progressEvery
}

// skips tells whether a status is not to be written. The controller is then made to compute it again in time.
func (p *pacer) skips(set *appsv1.ReplicaSet) bool {
	stored, err := p.sets.ReplicaSets(set.Namespace).Get(set.Name)
	if err != nil || stored.UID != set.UID || !isProgress(stored.Status, set) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.recent[stored.UID] {
		return true
	}
	p.recent[stored.UID] = true
	time.AfterFunc(progressEvery, func() {
		p.mu.Lock()
		delete(p.recent, stored.UID)
		p.mu.Unlock()
		p.controller.OnUpdate(stored, stored)
	})
	return false
}

// pacedSource gives the pacer the handler that the controller adds when it is made.
type pacedSource struct {
	appsinformers.ReplicaSetInformer
	*pacer
}

func (s pacedSource) Informer() cache.SharedIndexInformer {
	return pacedInformer{s.ReplicaSetInformer.Informer(), s.pacer}
}

type pacedInformer struct {
	cache.SharedIndexInformer
	*pacer
}

func (i pacedInformer) AddEventHandler(h cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	i.controller = h
	return i.SharedIndexInformer.AddEventHandler(h)
}

// pacedClient leaves out the writes that the pacer skips.
type pacedClient struct {
	kubernetes.Interface
	*pacer
}

func (c pacedClient) AppsV1() typedappsv1.AppsV1Interface {
	return pacedApps{c.Interface.AppsV1(), c.pacer}
}

type pacedApps struct {
	typedappsv1.AppsV1Interface
	*pacer
}

func (a pacedApps) ReplicaSets(namespace string) typedappsv1.ReplicaSetInterface {
	return pacedSets{a.AppsV1Interface.ReplicaSets(namespace), a.pacer}
}

type pacedSets struct {
	typedappsv1.ReplicaSetInterface
	*pacer
}

func (s pacedSets) UpdateStatus(ctx context.Context, set *appsv1.ReplicaSet, o metav1.UpdateOptions) (*appsv1.ReplicaSet, error) {
	if s.skips(set) {
		return set, nil
	}
	return s.ReplicaSetInterface.UpdateStatus(ctx, set, o)
}
