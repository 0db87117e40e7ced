package drain

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	typedresource "k8s.io/client-go/kubernetes/typed/resource/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/internal/pointers"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

// Phase is how far the drain of a node is.
type Phase string

// The phases.
const (
	Planned  Phase = "planned" // nobody has asked for it
	Asked    Phase = "asked"   // pods are to be evicted, and no leader is at it
	Draining Phase = "draining"
	Blocked  Phase = "blocked" // nothing more leaves until somebody acts
	Drained  Phase = "drained"
)

// Report says what is on a node, and what a drain does or would do to it.
type Report struct {
	Phase Phase       `json:"phase"`
	Since metav1.Time `json:"since,omitzero"`
	// Gone counts the pods of the request that have left.
	Gone     int      `json:"gone"`
	Pods     []Pod    `json:"pods"`
	Volumes  []Volume `json:"volumes"`
	Warnings []string `json:"warnings,omitempty"`
}

// Pod is one that is still on the node.
type Pod struct {
	Namespace   string    `json:"namespace"`
	Name        string    `json:"name"`
	UID         types.UID `json:"uid"`
	Outlook     Outlook   `json:"outlook"`
	Terminating bool      `json:"terminating,omitempty"`
	// Why it stays or is stuck, or what may keep it or its successor waiting.
	Why string `json:"why,omitempty"`
	// Down, in a plan: its successor will not run while the node is cordoned. Why has the reason.
	Down bool `json:"down,omitempty"`
	// Loses is what its eviction destroys: that for which kubectl wants --force or --delete-emptydir-data.
	Loses string `json:"loses,omitempty"`
}

// Read is [Look] at what the API has now. devices says where pods could have the devices of their ResourceClaims, and
// may be nil.
func Read(ctx context.Context, api kubernetes.Interface, node *v1.Node, request *Request,
	devices func(context.Context, typedresource.ResourceV1Interface, []*v1.Pod) (placement.Devices, error)) (Report, error) {
	var all, wanted metav1.ListOptions
	if request != nil { // only a plan asks what runs elsewhere
		wanted.FieldSelector = "spec.nodeName=" + node.Name
	}
	nodes, err1 := api.CoreV1().Nodes().List(ctx, all)
	pods, err2 := api.CoreV1().Pods(metav1.NamespaceAll).List(ctx, wanted)
	volumes, err3 := api.CoreV1().PersistentVolumes().List(ctx, all)
	budgets, err4 := api.PolicyV1().PodDisruptionBudgets(metav1.NamespaceAll).List(ctx, all)
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return Report{}, fmt.Errorf("read what is on %s: %w", node.Name, err)
	}
	state := State{Nodes: nodes.Items, Pods: pods.Items, Volumes: volumes.Items}
	var unread error // who may drain need not be allowed to see devices
	if request == nil && devices != nil {
		state.Devices, unread = devices(ctx, api.ResourceV1(), pointers.To(state.Pods))
	}
	r, err := Look(node, request, state, budgets.Items)
	if request == nil && err == nil {
		r.addLostFiles(ctx, api, node)
	}
	if unread != nil {
		r.Warnings = append(r.Warnings, unread.Error())
	}
	return r, err
}

// Look reports on the drain of a node, or on what one would do if request is nil. state has the pods of all nodes.
func Look(node *v1.Node, request *Request, state State, budgets []policyv1.PodDisruptionBudget) (Report, error) {
	scope := Scope{Nodes: []string{node.Name}, Pods: labels.Everything(), DryRun: request == nil}
	warnings, err := scope.BlockingBudgets(state, budgets)
	if err == nil && request != nil {
		scope.Pods, err = labels.Parse(request.Selector)
	}
	if err != nil {
		return Report{}, err
	}
	r := Report{Phase: Planned, Pods: []Pod{}, Warnings: warnings}
	var site *placement.Site
	if request == nil {
		site = state.site(node.Name)
	} else {
		r.Since, r.Gone = request.Since, len(request.Pods)
	}
	for _, pod := range pointers.To(state.Pods) {
		if pod.Spec.NodeName != node.Name {
			continue
		}
		p := describe(pod)
		switch {
		case p.Outlook == Stays:
		case request == nil:
			p.Why, p.Down = foresee(pod, site, state.Volumes, budgets)
		case slices.Contains(request.Pods, pod.UID):
			r.Gone--
			p.Why = hindrance(pod, node, request)
		case !scope.Pods.Matches(labels.Set(pod.Labels)):
			p.Outlook, p.Why = Stays, "--pod-selector leaves it there"
		case !p.Terminating:
			p.Outlook, p.Why = Stuck, "it came after the drain had begun: drain again"
		}
		r.Pods = append(r.Pods, p)
	}
	slices.SortFunc(r.Pods, func(a, b Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	if request != nil { // a volume is not stuck with a pod whose eviction is still to come
		evicted := func(p v1.Pod) bool { return slices.Contains(request.Pods, p.UID) }
		state.Pods = slices.DeleteFunc(slices.Clone(state.Pods), evicted)
	}
	r.Volumes = append([]Volume{}, scope.Remaining(state)...)
	if request != nil {
		r.Phase = r.phase(request.Accepted)
	}
	return r, nil
}

func (r Report) phase(accepted bool) Phase {
	outlooks := map[Outlook]bool{}
	for _, p := range r.Pods {
		if p.Outlook == Leaves && !p.Terminating && !accepted {
			return Asked
		}
		outlooks[p.Outlook] = true
	}
	for _, v := range r.Volumes {
		outlooks[v.Outlook] = true
	}
	switch {
	case outlooks[Leaves]:
		return Draining
	case outlooks[Stuck]:
		return Blocked
	}
	return Drained
}

// describe has the rules of `kubectl drain --ignore-daemonsets`.
func describe(pod *v1.Pod) Pod {
	p := Pod{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, Outlook: Leaves, Terminating: pod.DeletionTimestamp != nil}
	owner := metav1.GetControllerOf(pod)
	scratch := slices.IndexFunc(pod.Spec.Volumes, func(v v1.Volume) bool { return v.EmptyDir != nil })
	switch {
	case metav1.HasAnnotation(pod.ObjectMeta, v1.MirrorPodAnnotationKey):
		p.Outlook, p.Why = Stays, "it is a mirror pod"
	case ending(pod):
	case owner != nil && owner.Kind == "DaemonSet":
		p.Outlook, p.Why = Stays, "its DaemonSet has a pod on each machine"
	case owner == nil:
		p.Loses = "it has no controller, so nothing starts it again"
	case scratch >= 0:
		p.Loses = fmt.Sprintf("the files of its emptyDir volume %s are deleted", pod.Spec.Volumes[scratch].Name)
	}
	return p
}

func ending(pod *v1.Pod) bool {
	return pod.DeletionTimestamp != nil || pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed
}

// foresee says what would keep a pod or its successor waiting. It puts the successor into site, where it takes room.
func foresee(pod *v1.Pod, site *placement.Site, pvs []v1.PersistentVolume, budgets []policyv1.PodDisruptionBudget) (
	why string, down bool) {
	if ending(pod) {
		return "", false
	}
	held := holdingBudget(pod, budgets)
	if metav1.GetControllerOf(pod) == nil {
		return held, false
	}
	if pv := LocalVolumeOf(pod, pointers.To(pvs)); pv != nil {
		return strings.TrimSuffix(fmt.Sprintf("claim %s is local, so its replacement waits until %s is uncordoned; %s",
			alias.ClaimOf(pv, pod.Namespace), volume.Home(pv), held), "; "), true
	}
	var refusals []string
	for _, name := range site.Nodes() {
		if name == pod.Spec.NodeName {
			continue
		}
		err := site.Fits(pod, name)
		if err == nil {
			site.Move(pod, name)
			return held, false
		}
		refusals = append(refusals, name+" "+err.Error())
	}
	why = cmp.Or(strings.Join(refusals, "; "), "there is no other machine")
	return cmp.Or(held, "its replacement will wait, with nowhere to run: "+why), held == ""
}

// hindrance says what keeps a pod of the request on the node; "": nothing is known to.
func hindrance(pod *v1.Pod, node *v1.Node, request *Request) string {
	switch {
	case pod.DeletionTimestamp == nil:
		return request.Refused[pod.UID]
	case !isReady(*node):
		return node.Name + " is not Ready, so it cannot confirm that the pod has stopped"
	}
	return ""
}
