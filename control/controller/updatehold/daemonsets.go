package updatehold

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	appsinformers "k8s.io/client-go/informers/apps/v1"
	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/kubernetes/pkg/controller"
	"k8s.io/kubernetes/pkg/controller/daemon"
	"k8s.io/kubernetes/pkg/controller/daemon/util"

	"github.com/rundigitalplatform/rookery/api/health"
)

// DaemonSets returns a Holder, and the informer and the client for Kubernetes' controller. That client wraps the one
// that is given.
func DaemonSets(cfg Config, client kubernetes.Interface) (*Holder, appsinformers.DaemonSetInformer, kubernetes.Interface) {
	sets, revisions := cfg.Informers.Apps().V1().DaemonSets(), cfg.Informers.Apps().V1().ControllerRevisions()
	core := cfg.Informers.Core().V1()
	k := daemonSets{sets.Lister(), revisions.Lister(), core.Pods().Lister(), core.Nodes().Lister()}
	h := newHolder(cfg, k, revisions.Informer().HasSynced)
	return h, daemonInformer{sets, h}, daemonClient{client, replacements{k, h}}
}

type daemonSets struct {
	lister    appslisters.DaemonSetLister
	revisions appslisters.ControllerRevisionLister
	pods      corelisters.PodLister
	nodes     corelisters.NodeLister
}

func (k daemonSets) get(key cache.ObjectName) (health.Workload, error) {
	set, err := k.lister.DaemonSets(key.Namespace).Get(key.Name)
	if err != nil {
		return health.Workload{}, err
	}
	return health.WorkloadOf(set), nil
}

// revision returns that of a hash, or nil.
func (k daemonSets) revision(set *appsv1.DaemonSet, hash string) *appsv1.ControllerRevision {
	all, _ := k.revisions.ControllerRevisions(set.Namespace).List(labels.SelectorFromSet(labels.Set{revisionLabel: hash}))
	if i := slices.IndexFunc(all, func(r *appsv1.ControllerRevision) bool { return metav1.IsControlledBy(r, set) }); i >= 0 {
		return all[i]
	}
	return nil
}

// outdated tells whether a revision exists, and has another template than the DaemonSet.
func (k daemonSets) outdated(set *appsv1.DaemonSet, hash string) bool {
	revision := k.revision(set, hash)
	if revision == nil {
		return false
	}
	same, err := daemon.Match(set, revision)
	return err == nil && !same
}

func (k daemonSets) update(w health.Workload, previous string) *update {
	set := w.Object.(*appsv1.DaemonSet)
	surge, _ := util.SurgeCount(set, 1) // the API has validated it
	if set.Spec.UpdateStrategy.Type != appsv1.RollingUpdateDaemonSetStrategyType || surge > 0 ||
		previous == "" && w.Observed && set.Status.UpdatedNumberScheduled >= set.Status.CurrentNumberScheduled {
		return nil
	}
	u := &update{previous: previous, leaving: activeOf(k.pods, set)}
	revisions := map[string]bool{}
	for _, pod := range u.leaving {
		if revisions[pod.Labels[revisionLabel]] = true; u.previous == "" && podutil.IsPodReady(pod) {
			u.previous = pod.Labels[revisionLabel]
		}
	}
	if revisions[u.previous] = true; len(revisions) > 1 || !k.outdated(set, u.previous) { // as for a StatefulSet
		return nil
	}
	selected := k.selected(set)
	unavailable, _ := util.UnavailableCount(set, len(selected)) // the API has validated it
	// Kubernetes then keeps a ready pod.
	if previous == "" && max(unavailable, 1) < len(selected) {
		return nil
	}
	u.successors = daemonSuccessors(set, selected, u.leaving)
	return u
}

// selected returns the sorted names of the nodes that should run a pod of the DaemonSet.
func (k daemonSets) selected(set *appsv1.DaemonSet) (selected []string) {
	nodes, _ := k.nodes.List(labels.Everything()) // a cache has no errors
	for _, node := range nodes {
		if runs, _ := daemon.NodeShouldRunDaemonPod(klog.Background(), node, set); runs {
			selected = append(selected, node.Name)
		}
	}
	slices.Sort(selected)
	return selected
}

// daemonSuccessors has a pod for each node where a ready one is replaced. Without such a node, it has one for any node.
func daemonSuccessors(set *appsv1.DaemonSet, selected []string, old []*corev1.Pod) (all []*corev1.Pod) {
	hash := controller.ComputeHash(&set.Spec.Template, set.Status.CollisionCount)
	for _, node := range selected {
		if slices.ContainsFunc(old, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == node && podutil.IsPodReady(pod) }) {
			all = append(all, daemonPod(set, set.Spec.Template, hash, node))
		}
	}
	if len(all) == 0 && len(selected) > 0 {
		all = append(all, daemonPod(set, set.Spec.Template, hash, selected[0]))
	}
	return all
}

func daemonPod(set *appsv1.DaemonSet, template corev1.PodTemplateSpec, hash, node string) *corev1.Pod {
	template = util.CreatePodTemplate(template, nil, hash)
	template.Spec.Affinity = util.ReplaceDaemonSetPodNodeNameNodeAffinity(template.Spec.Affinity, node)
	return newPod(&template, set, "DaemonSet", revisionLabel, hash)
}

type daemonInformer struct {
	appsinformers.DaemonSetInformer
	holder *Holder
}

func (i daemonInformer) Lister() appslisters.DaemonSetLister {
	return daemonLister{i.DaemonSetInformer.Lister(), i.holder}
}

type daemonLister struct {
	appslisters.DaemonSetLister
	holder *Holder
}

func (l daemonLister) DaemonSets(namespace string) appslisters.DaemonSetNamespaceLister {
	return daemonSetsIn{l.DaemonSetLister.DaemonSets(namespace), l.holder, namespace}
}

type daemonSetsIn struct {
	appslisters.DaemonSetNamespaceLister
	holder    *Holder
	namespace string
}

// Get shows a held DaemonSet with the strategy OnDelete.
func (l daemonSetsIn) Get(name string) (*appsv1.DaemonSet, error) {
	w, previous, err := l.holder.view(cache.NewObjectName(l.namespace, name))
	if err != nil {
		return nil, err
	}
	set := w.Object.(*appsv1.DaemonSet)
	if previous != "" {
		set = set.DeepCopy()
		set.Spec.UpdateStrategy = appsv1.DaemonSetUpdateStrategy{Type: appsv1.OnDeleteDaemonSetStrategyType}
		set.Spec.RevisionHistoryLimit = new(int32(1 << 30)) // the previous revision stays while it has no pods, too
	}
	return set, nil
}

// replacements gives a held DaemonSet pods of its previous revision. Kubernetes makes all of the newest.
type replacements struct {
	kind   daemonSets
	holder *Holder
}

// of returns the pod to create in the place of one that Kubernetes has made.
func (r replacements) of(pod *corev1.Pod, namespace string) (*corev1.Pod, error) {
	w, previous, err := r.holder.view(cache.NewObjectName(namespace, metav1.GetControllerOfNoCopy(pod).Name))
	if err != nil || previous == "" {
		return pod, err
	}
	set := w.Object.(*appsv1.DaemonSet)
	node, err := util.GetTargetNodeName(pod)
	revision := r.kind.revision(set, previous)
	if err != nil || revision == nil {
		return pod, err
	}
	var was appsv1.DaemonSet
	if err := json.Unmarshal(revision.Data.Raw, &was); err != nil {
		return nil, fmt.Errorf("read revision %s: %w", revision.Name, err)
	}
	return daemonPod(set, was.Spec.Template, previous, node), nil
}

type daemonClient struct {
	kubernetes.Interface
	replacements replacements
}

func (c daemonClient) CoreV1() typedcorev1.CoreV1Interface {
	return daemonCore{c.Interface.CoreV1(), c.replacements}
}

type daemonCore struct {
	typedcorev1.CoreV1Interface
	replacements replacements
}

func (c daemonCore) Pods(namespace string) typedcorev1.PodInterface {
	return daemonPods{c.CoreV1Interface.Pods(namespace), c.replacements, namespace}
}

type daemonPods struct {
	typedcorev1.PodInterface
	replacements replacements
	namespace    string
}

func (c daemonPods) Create(ctx context.Context, pod *corev1.Pod, o metav1.CreateOptions) (*corev1.Pod, error) {
	pod, err := c.replacements.of(pod, c.namespace)
	if err != nil {
		return nil, err
	}
	return c.PodInterface.Create(ctx, pod, o)
}
