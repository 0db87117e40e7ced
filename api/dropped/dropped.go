// Package dropped is the record of the claims that updates have deleted, so that an undo finds their kept data. The
// provisioner writes it. It holds no data back. It is on the Namespace, since not every such update has a Checkpoint.
package dropped

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
)

const (
	// Annotation of a Namespace has its [Claims], as JSON.
	Annotation = "rookery.io/dropped-claims"
	// life is how long an entry stays at least: as long as a Checkpoint may.
	life = 30 * 24 * time.Hour
)

// Claims has, by name, the claims whose last deletion was an update's.
type Claims map[string]Claim

// Claim is a deleted claim, with the PersistentVolume that it had, and the primary of that.
type Claim struct {
	UID    types.UID   `json:"uid"`
	Volume string      `json:"volume"`
	Peer   string      `json:"peer"`
	At     metav1.Time `json:"at"`
}

// Read returns those of a namespace. The map is not nil.
func Read(ctx context.Context, api kubernetes.Interface, namespace string) (Claims, error) {
	var stored Claims
	ns, err := api.CoreV1().Namespaces().Get(ctx, namespace, metav1.GetOptions{})
	if err == nil && ns.Annotations[Annotation] != "" {
		err = json.Unmarshal([]byte(ns.Annotations[Annotation]), &stored)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("read the annotation %s of namespace %s: %w", Annotation, namespace, err)
	}
	return maps.Collect(maps.All(stored)), nil
}

// Write replaces those of a namespace, and forgets old ones.
func (all Claims) Write(ctx context.Context, api kubernetes.Interface, namespace string) error {
	maps.DeleteFunc(all, func(_ string, c Claim) bool { return time.Since(c.At.Time) > life })
	text, err := json.Marshal(all)
	if err == nil {
		patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, Annotation, text)
		_, err = api.CoreV1().Namespaces().Patch(ctx, namespace, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	return err
}
