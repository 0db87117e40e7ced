// Package traffic is a rollout on every peer: it knows which share of a Service's connections each version of a
// Deployment gets, and counts how the versions answer. Package rollout decides the shares, on the leader.
package traffic

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/balance"
)

// Config is what a [Splitter] needs; all of it is required.
type Config struct {
	Client kubernetes.Interface // reads ReplicaSets
	Pods   corelisters.PodLister
	// Changed is told that Split may answer otherwise. It must not block.
	Changed func()
	// Peers names the other living peers that run pods, and Ask returns what one of them has [Splitter.Counted].
	Peers func() []string
	Ask   func(ctx context.Context, peer string) (map[string]rollout.Answers, error)
	Log   *slog.Logger
}

// Splitter divides connections among versions. Its methods may be called concurrently.
type Splitter struct {
	cfg     Config
	factory informers.SharedInformerFactory // of ReplicaSets with a share, and nothing else
	sets    appslisters.ReplicaSetLister

	mu   sync.Mutex
	last map[string]*balance.Split // by Service: the same pointer until something changes
	// answers are by NAMESPACE/NAME of a ReplicaSet that is being tried.
	answers map[string]*rollout.Answers
}

// New returns a splitter that knows no shares before it runs.
func New(cfg Config) *Splitter {
	withShare := informers.WithTweakListOptions(func(o *metav1.ListOptions) { o.LabelSelector = rollout.TrafficLabel })
	factory := informers.NewSharedInformerFactoryWithOptions(cfg.Client, 0, withShare)
	return &Splitter{
		cfg: cfg, factory: factory, sets: factory.Apps().V1().ReplicaSets().Lister(),
		last: map[string]*balance.Split{}, answers: map[string]*rollout.Answers{},
	}
}

// Run follows the ReplicaSets until ctx ends.
func (r *Splitter) Run(ctx context.Context) error {
	_, err := r.factory.Apps().V1().ReplicaSets().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { r.cfg.Changed() }, UpdateFunc: r.updated, DeleteFunc: r.gone,
	})
	if err != nil {
		return err
	}
	r.factory.Start(ctx.Done())
	<-ctx.Done()
	r.factory.Shutdown()
	return nil
}

// updated leaves out what changes no share, as the number of pods does.
func (r *Splitter) updated(old, now any) {
	a, b := old.(*appsv1.ReplicaSet), now.(*appsv1.ReplicaSet)
	if a.Labels[rollout.TrafficLabel] != b.Labels[rollout.TrafficLabel] {
		r.gone(a) // the answers of one attempt do not count against the next
		return
	}
	if x, y := rollout.MarkOf(a), rollout.MarkOf(b); x == nil || y == nil || x.Weight != y.Weight {
		r.cfg.Changed()
	}
}

// gone is told of a ReplicaSet that has no share of its own any more.
func (r *Splitter) gone(obj any) {
	if set, ok := follow.Last(obj).(*appsv1.ReplicaSet); ok {
		r.mu.Lock()
		delete(r.answers, set.Namespace+"/"+set.Name)
		r.mu.Unlock()
	}
	r.cfg.Changed()
}

// Split implements services.Config.Split and ingress.Config.Split.
func (r *Splitter) Split(svc *corev1.Service) *balance.Split {
	sets, err := r.sets.ReplicaSets(svc.Namespace).List(labels.Everything())
	if err != nil {
		return nil // which the store of an informer never has
	}
	weights := rollout.Shares(svc, sets)
	key := svc.Namespace + "/" + svc.Name
	r.mu.Lock()
	defer r.mu.Unlock()
	if weights == nil {
		delete(r.last, key)
		return nil
	}
	if s := r.last[key]; s != nil && maps.Equal(s.Weights, weights) {
		return s
	}
	s := &balance.Split{Weights: weights, Group: func(e discoveryv1.Endpoint) string {
		return r.version(svc.Namespace, e, weights)
	}}
	for _, set := range sets {
		if hash := set.Labels[appsv1.DefaultDeploymentUniqueLabelKey]; set.Labels[rollout.TrafficLabel] == rollout.TrafficNew {
			s.Answered = r.counter(set.Namespace+"/"+set.Name, hash)
		}
	}
	r.last[key] = s
	return s
}

// version is the hash of an endpoint's pod if that has a share of its own, else "".
func (r *Splitter) version(namespace string, e discoveryv1.Endpoint, weights map[string]int) string {
	if e.TargetRef == nil || e.TargetRef.Kind != "Pod" {
		return ""
	}
	pod, err := r.cfg.Pods.Pods(namespace).Get(e.TargetRef.Name)
	for hash := range weights {
		// The endpoint may be known before the pod is; then its name has to do, which nearly always has the hash.
		if hash != "" && (err == nil && pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey] == hash || err != nil &&
			strings.Contains(e.TargetRef.Name, "-"+hash+"-")) {
			return hash
		}
	}
	return ""
}
