package updatehold

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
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
	nodes corelisters.NodeLister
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
	site := successor.Cached(h.Informers.Core().V1())
	if site.ByClaim, err = successor.ByClaim(ctx, h.Admin, pod); err != nil {
		return holdFor(health.MissingObject, "could not %v", err)
	}
	node, err := place(site, pod, u)
	if err != nil {
		return holdFor(health.Unschedulable, "%v", err)
	}
	if fault := h.diskFault(ctx, node.Name); fault != "" {
		return holdFor(health.Unschedulable, "its pod could not start on %s: %s", node.Name, fault)
	}
	return h.images(w, s, pod, node, u.leaving)
}

// diskFault asks the peer itself, because its Node shows a full disk only after some seconds.
func (c checker) diskFault(ctx context.Context, peer string) string {
	if c.DiskFault == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, lastRecheck)
	defer cancel()
	return c.DiskFault(ctx, peer)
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

// place returns a node for the admitted first successor, if there is room for all of them once all the old pods have
// gone. The error says what does not fit.
func place(site successor.Site, pod *corev1.Pod, u *update) (first *corev1.Node, _ error) {
	site = site.Without(u.leaving...)
	for i, next := range u.successors {
		twin := *pod // the others differ only in their nodes and claims
		if twin.Name = fmt.Sprint(pod.Name, i); i > 0 {
			twin.Spec.Affinity, twin.Spec.Volumes = next.Spec.Affinity, next.Spec.Volumes
		}
		places, err := site.Places(&twin)
		if err != nil && i == 0 {
			return nil, fmt.Errorf("its pod fits no peer, even without the old one: %w", err)
		} else if err != nil {
			return nil, fmt.Errorf("only %d of its %d pods fit, even without the old ones: %w", i, len(u.successors), err)
		}
		name := places[0]
		if i < len(u.leaving) && slices.Contains(places, u.leaving[i].Spec.NodeName) {
			name = u.leaving[i].Spec.NodeName
		}
		if site = site.With(&twin, name); i == 0 {
			first = site.Nodes[slices.IndexFunc(site.Nodes, func(n *corev1.Node) bool { return n.Name == name })]
		}
	}
	return first, nil
}
