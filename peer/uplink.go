package peer

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/dnsserver"
)

// uplinkWriteTime bounds the wait for a quorum.
const uplinkWriteTime = 5 * time.Second

// uplinkRecord implements [dnsserver.Internet]. It records that the site has resolved an Internet name at least once.
// The record is an annotation on a Node, so it survives restarts and every peer can read it. All fields are required.
type uplinkRecord struct {
	Self   string
	Nodes  corelisters.NodeLister
	Client typedcore.NodeInterface
}

// Seen tells whether any Node has the annotation.
func (r uplinkRecord) Seen() bool {
	nodes, _ := r.Nodes.List(labels.Everything()) // a cache does not fail
	return slices.ContainsFunc(nodes, func(n *corev1.Node) bool { return n.Annotations[dnsserver.InternetAnnotation] != "" })
}

// SetSeen annotates this peer's Node.
func (r uplinkRecord) SetSeen(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, uplinkWriteTime)
	defer cancel()
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "true"}}}`, dnsserver.InternetAnnotation)
	if _, err := r.Client.Patch(ctx, r.Self, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return fmt.Errorf("annotate Node %s: %w", r.Self, err)
	}
	return nil
}
