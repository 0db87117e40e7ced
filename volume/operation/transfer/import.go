package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// Import fills the empty volume of a claim with the files of a tar archive. A claim without a volume gets one on the
// peer that is wanted; "": on the one that answers. If a peer is wanted, the result is the one that has the volume.
func (t Transfer) Import(ctx context.Context, archive io.Reader, namespace, claim, want string) (home string, err error) {
	peer := want
	if peer == "" {
		peer, err = t.Peers.Self(ctx)
	} else {
		_, err = claims.ReadyNode(ctx, t.API, peer)
	}
	if err != nil {
		return "", err
	}
	name, err := t.provisioned(ctx, namespace, claim, peer)
	if err != nil {
		return "", err
	}
	if err := t.Fill(ctx, name, want, archive); err != nil {
		return "", fmt.Errorf("fill the volume of claim %s: %w", lookup.Claim(ctx, t.API, namespace, claim), err)
	}
	if want == "" {
		return "", nil
	}
	filled, err := claims.Volume(ctx, t.API, namespace, claim)
	if err != nil {
		return "", fmt.Errorf("claim %s has the files of the archive, but it is not known on which peer: %w",
			lookup.Claim(ctx, t.API, namespace, claim), err)
	}
	return volume.Home(filled), nil
}

// Provision gives a claim that waits for its first pod a volume on the peer that answers.
func (t Transfer) Provision(ctx context.Context, namespace, claim string) error {
	peer, err := t.Peers.Self(ctx)
	if err == nil {
		_, err = t.provisioned(ctx, namespace, claim, peer)
	}
	return err
}

const (
	// selectedNode is the annotation by which the scheduler says where the first pod of a claim will be.
	selectedNode = "volume.kubernetes.io/selected-node"
	// provisionTime is how long a new volume may take.
	provisionTime = time.Minute
)

// provisioned returns the name of a claim's volume when it can be filled. A claim that waits for its first pod gets
// a volume on the peer.
func (t Transfer) provisioned(ctx context.Context, namespace, name, peer string) (string, error) {
	all := t.API.CoreV1().PersistentVolumeClaims(namespace)
	claim, err := all.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return "", fmt.Errorf("namespace %s has no claim %s: `rookery volumes` lists them all, and a new one has to be "+
			"created first", namespace, name)
	}
	if err != nil {
		return "", err
	}
	if claim.Spec.VolumeName == "" && claim.Annotations[selectedNode] == "" {
		annotations := map[string]string{selectedNode: peer}
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": annotations}})
		if err != nil {
			return "", err
		}
		if _, err := all.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			return "", err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, provisionTime)
	defer cancel()
	for pause := 10 * time.Millisecond; ; pause = min(pause*3/2, claims.Poll) { // it usually takes some tens of ms
		pv, err := claims.Volume(ctx, t.API, namespace, name)
		if err == nil && volume.Kind(pv) == "" {
			return "", fmt.Errorf("the volume of claim %s is not managed by Rookery: put the files where it is", alias.InProject(claim))
		}
		if err == nil && (pv.Annotations[volume.MadeAnnotation] != "" || pv.Annotations[volume.AwaitsAnnotation] != "") {
			return pv.Name, nil
		}
		if claims.Pause(ctx, pause) != nil {
			if err == nil {
				err = fmt.Errorf("%s has not made the files of volume %s: `rookery status` says what is wrong there",
					volume.Home(pv), pv.Name)
			}
			return "", err
		}
	}
}
