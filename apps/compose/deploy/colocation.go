package deploy

import (
	"context"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// refuseApart refuses a service that no peer can run together with those of other projects that it shares volumes with.
// Its old pod would be stopped, and the new one would wait for ever. It warns if those have to move.
func (u *upgrade) refuseApart(ctx context.Context) error {
	site := u.survey.Site
	for _, o := range u.plan.Objects {
		d, is := o.(*appsv1.Deployment)
		if !is || len(site.Nodes) == 0 {
			continue
		}
		pod := v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: u.Namespace}, Spec: d.Spec.Template.Spec}
		var others []v1.Pod
		for _, ref := range claimref.All(&pod, u.Namespace) {
			others = append(others, u.merger.podsJoining(ref)...)
			if own := site.Claims[ref]; !strings.Contains(ref, "/") && (own == nil || len(claimref.Borrowers(own)) == 0) {
				continue
			}
			group, err := claims.GroupOf(ctx, u.api, u.Namespace, ref)
			if err != nil && !apierrors.IsForbidden(err) { // the pod's condition tells such a user
				return err
			}
			others = append(others, filter(group.Pods, func(p v1.Pod) bool { return p.Namespace != u.Namespace })...)
		}
		if other := excluding(pod, others, slices.Collect(maps.Values(site.Nodes))); other != nil {
			u.plan.Findings = append(u.plan.Findings, refusal(servicePath(d.Name), "shared folders put it on one peer with pod "+
				"%s/%s, and no peer suits them all: change their devices or constraints, or remove a shared mount",
				other.Namespace, other.Name))
			continue
		}
		for _, other := range others {
			if node := site.Nodes[other.Spec.NodeName]; node != nil && !suits(pod, node) {
				u.warn("volumes", "project %s restarts on another peer: it shares a folder with a service that cannot run on %s",
					other.Namespace, node.Name)
			}
		}
	}
	return nil
}

// excluding returns the first of the others with which a pod has no node left; nil if it has one, or has none by itself.
func excluding(pod v1.Pod, others []v1.Pod, nodes []*v1.Node) *v1.Pod {
	for i, p := range append([]v1.Pod{pod}, others...) {
		nodes = filter(nodes, func(node *v1.Node) bool { return suits(p, node) })
		if len(nodes) == 0 && i == 0 {
			return nil
		} else if len(nodes) == 0 {
			return &p
		}
	}
	return nil
}

func suits(pod v1.Pod, node *v1.Node) bool {
	is, _ := nodeaffinity.GetRequiredNodeAffinity(&pod).Match(node) // the API refuses an invalid one
	return is
}
