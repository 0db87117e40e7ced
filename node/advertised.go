package node

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	v1helper "k8s.io/kubernetes/pkg/apis/core/v1/helper"
)

// ownResources is the annotation of a Node that names the extended resources that its agent counts. All others
// were put there by somebody else, as Kubernetes' documentation tells it for licences and the like.
const ownResources = "rookery.io/resources"

// object is the Node as last seen; nil: there is none yet.
func (r *registrar) object() (*v1.Node, error) {
	node, err := r.inf.Lister().Get(r.cfg.Name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return node, err
}

// fresh is the Node as this peer's store has it, which is at least as new as any pod that came from there.
func (r *registrar) fresh() (*v1.Node, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	node, err := r.cfg.Client.CoreV1().Nodes().Get(ctx, r.cfg.Name, metav1.GetOptions{ResourceVersion: "0"})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return node, err
}

// markOwn notes which extended resources are this peer's. One that it does not count any more stays noted until
// the Node's status is without it.
func (r *registrar) markOwn(node *v1.Node) {
	own := map[string]bool{}
	for name := range r.capacity() {
		if v1helper.IsExtendedResourceName(name) {
			own[string(name)] = true
		}
	}
	for name := range r.plugins.Counts() {
		own[string(name)] = true
	}
	for _, name := range owned(node) {
		if _, there := node.Status.Capacity[v1.ResourceName(name)]; there {
			own[name] = true
		}
	}
	if len(own) == 0 {
		delete(node.Annotations, ownResources)
		return
	}
	if node.Annotations == nil {
		node.Annotations = map[string]string{}
	}
	node.Annotations[ownResources] = strings.Join(slices.Sorted(maps.Keys(own)), ",")
}

func owned(node *v1.Node) []string {
	return strings.FieldsFunc(node.Annotations[ownResources], func(c rune) bool { return c == ',' })
}

// withAdvertised is ours and what somebody else has advertised on the Node; nil: nobody has.
func (r *registrar) withAdvertised(node *v1.Node, ours v1.ResourceList) v1.ResourceList {
	if node == nil {
		return ours
	}
	own := owned(node)
	for name, n := range node.Status.Capacity {
		if _, have := ours[name]; !have && v1helper.IsExtendedResourceName(name) && !slices.Contains(own, string(name)) {
			ours[name] = n
		}
	}
	return ours
}
