package updatehold

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/internal/leaf/printable"
	"github.com/rundigitalplatform/rookery/internal/objects/health"
	"github.com/rundigitalplatform/rookery/internal/placement/successor"
)

const (
	// A check is repeated after firstRecheck while the rest of a release may be arriving, and later after lastRecheck.
	firstRecheck = 500 * time.Millisecond
	lastRecheck  = 3 * time.Second
	// checkTime bounds the requests of a check. It outlasts the default timeout of a webhook.
	checkTime = 15 * time.Second
	// maxMessage bounds what a registry or a webhook gets into a condition.
	maxMessage = 1000
)

// pause is a twentieth of the time that has passed, within bounds.
func pause(since time.Time, least, most time.Duration) time.Duration {
	return min(max(time.Since(since)/20, least), most)
}

// checker finds the obstacles that the API knows.
type checker struct {
	Config
	nodes   corelisters.NodeLister
	pods    corelisters.PodLister
	volumes corelisters.PersistentVolumeLister
}

// obstacle says why an update's successors cannot start, or returns the zero value. Images come last, so that nothing
// is pulled for a version that could not start anyway.
func (h *Holder) obstacle(ctx context.Context, w health.Workload, u *update, s *state) health.Hold {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	if len(u.successors) == 0 {
		return health.Hold{}
	}
	pod, err := h.admit(ctx, u.successors[0])
	if err != nil {
		return holdFor(health.PodRefused, "its pod is refused: %v", err)
	}
	switch missing, err := successor.Missing(ctx, h.Admin, successor.Needs(pod)); {
	case err != nil:
		return holdFor(health.MissingObject, "could not %v", err)
	case missing != "":
		return holdFor(health.MissingObject, "%s", missing)
	}
	node, err := h.place(pod, u)
	if err != nil {
		return holdFor(health.Unschedulable, "its pod fits no peer, even without the old one: %v", err)
	}
	return h.images(w, s, pod, node, u.leaving)
}

func holdFor(reason health.Reason, format string, args ...any) health.Hold {
	return health.Hold{Reason: reason, Why: printable.Short(fmt.Sprintf(format, args...), maxMessage)}
}

// admit returns a pod as admission would store it, with its defaults, priority, pull secrets and pinned images.
func (c checker) admit(ctx context.Context, pod *corev1.Pod) (*corev1.Pod, error) {
	admitted, err := c.Creator.CoreV1().Pods(pod.Namespace).
		Create(ctx, named(pod), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if !apierrors.IsForbidden(err) {
		return admitted, err
	}
	// The old pod still counts towards a quota, whose refusal cannot be told from others.
	quotas, unread := c.Admin.CoreV1().ResourceQuotas(pod.Namespace).List(ctx, metav1.ListOptions{Limit: 1})
	if unread != nil || len(quotas.Items) > 0 {
		return pod, unread
	}
	return nil, err
}

// named gives a pod a name that is the same in each check, since a refusal quotes it. No controller generates it.
func named(pod *corev1.Pod) *corev1.Pod {
	pod = pod.DeepCopy()
	pod.Name = fmt.Sprintf("%.200s", pod.GenerateName) + "successor"
	return pod
}

// place returns a node for the admitted first successor, the old pod's if it can. The others differ only in their nodes.
func (c checker) place(pod *corev1.Pod, u *update) (*corev1.Node, error) {
	var site successor.Site
	site.Nodes, _ = c.nodes.List(labels.Everything()) // a cache has no errors
	site.Pods, _ = c.pods.List(labels.Everything())
	site.Volumes, _ = c.volumes.List(labels.Everything())
	site = site.Without(u.leaving...)
	places, err := site.Places(pod)
	if err != nil {
		return nil, err
	}
	for _, other := range u.successors[1:] {
		twin := *pod
		twin.Spec.Affinity = other.Spec.Affinity
		if _, err := site.Places(&twin); err != nil {
			return nil, err
		}
	}
	name := places[0]
	for _, old := range u.leaving {
		if slices.Contains(places, old.Spec.NodeName) {
			name = old.Spec.NodeName
		}
	}
	return site.Nodes[slices.IndexFunc(site.Nodes, func(n *corev1.Node) bool { return n.Name == name })], nil
}
