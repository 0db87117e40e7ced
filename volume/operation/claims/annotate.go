package claims

import (
	"context"
	"encoding/json"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
)

// Annotations are new values by key; nil removes one.
type Annotations map[string]*string

// Annotate changes the annotations of a PersistentVolume as decide says, by compare-and-set: decide is asked again if
// the volume has changed meanwhile. Nothing is written if it returns an error. The volume is returned as it is then.
func Annotate(ctx context.Context, api kubernetes.Interface, name string,
	decide func(*v1.PersistentVolume) (Annotations, error)) (pv *v1.PersistentVolume, err error) {
	all := api.CoreV1().PersistentVolumes()
	err = retry.RetryOnConflict(retry.DefaultRetry, func() (err error) {
		if pv, err = all.Get(ctx, name, metav1.GetOptions{}); err != nil {
			return err
		}
		changes, err := decide(pv)
		if err != nil || len(changes) == 0 {
			return err
		}
		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]any{"resourceVersion": pv.ResourceVersion, "annotations": changes},
		})
		if err == nil {
			pv, err = all.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
		}
		return err
	})
	return pv, err
}
