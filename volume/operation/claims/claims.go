// Package claims is what the operations on a claim's volume share: they find its volume, its pods and its group. All of
// it goes through the Kubernetes API, as for any client.
package claims

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// StagingPrefix begins the name of a claim that a restore unpacks a backup into, for another claim.
const StagingPrefix = "rookery-restore-"

// Staging tells whether a claim, as NAME or NAMESPACE/NAME, is such a one. It is no user's data.
func Staging(claim string) bool { return stagingName.MatchString(claim) }

var stagingName = regexp.MustCompile("(^|/)" + StagingPrefix + "[0-9a-f]{10}$")

// Volume is the volume of a claim.
func Volume(ctx context.Context, client kubernetes.Interface, namespace, name string) (*v1.PersistentVolume, error) {
	claim, err := client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("namespace %s has no claim %s: `rookery volumes` lists them all", namespace, name)
	}
	if err != nil {
		return nil, err
	}
	if claim.Spec.VolumeName == "" {
		return nil, fmt.Errorf("claim %s has no volume yet: `rookery -n %s describe pvc %s` says what it waits for",
			alias.InProject(claim), namespace, name)
	}
	return VolumeOf(ctx, client, claim)
}

// VolumeOf is the volume that a claim names, or an error if that is another claim's.
func VolumeOf(ctx context.Context, client kubernetes.Interface, claim *v1.PersistentVolumeClaim) (*v1.PersistentVolume, error) {
	pv, err := client.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	if err == nil && claimref.Taken(pv, claim) {
		return nil, fmt.Errorf("claim %s names volume %s, which belongs to another claim: see `rookery -n %s describe pvc %s`",
			alias.InProject(claim), pv.Name, claim.Namespace, claim.Name)
	}
	return pv, err
}

// Bound tells whether a restored claim has its volume. The binder would look at the claim again only after 15 s, so it
// is changed.
func Bound(ctx context.Context, api kubernetes.Interface, namespace, name string) (bool, error) {
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"rookery.io/restored-at":%q}}}`, time.Now().UTC().Format(time.RFC3339))
	claim, err := api.CoreV1().PersistentVolumeClaims(namespace).Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err == nil && claim.Status.Phase == v1.ClaimBound, err
}

// ReadyNode returns the node of a peer that can get a volume now, or says why it cannot.
func ReadyNode(ctx context.Context, api kubernetes.Interface, name string) (*v1.Node, error) {
	node, err := api.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, fmt.Errorf("there is no peer %s: `rookery peers` lists them", name)
	case err != nil:
		return nil, fmt.Errorf("read node %s: %w", name, err)
	case !Ready(node):
		return nil, fmt.Errorf("%s is not Ready: `rookery status` says why; bring it back, or choose another peer", name)
	}
	return node, nil
}

// Ready tells whether a node has the condition Ready.
func Ready(node *v1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c v1.NodeCondition) bool {
		return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue
	})
}

// Poll is how often the API is asked whether the peers have done something with a volume.
const Poll = 300 * time.Millisecond

// Pause waits, unless ctx ends before.
func Pause(ctx context.Context, d time.Duration) error {
	if !backoff.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}
