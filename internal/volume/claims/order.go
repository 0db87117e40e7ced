package claims

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
)

// UndoTime is how long it may take to withdraw a request after its context has ended.
const UndoTime = 10 * time.Second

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

// Withdraw removes an annotation if it has the caller's own value, and returns the volume as it is then.
func Withdraw(ctx context.Context, api kubernetes.Interface, name, key, own string) (*v1.PersistentVolume, error) {
	return Annotate(ctx, api, name, func(pv *v1.PersistentVolume) (Annotations, error) {
		if pv.Annotations[key] != own {
			return nil, nil
		}
		return Annotations{key: nil}, nil
	})
}

// Order gives PersistentVolumes an annotation that asks for something, with the values by the volumes' names, unless
// admit refuses a volume as it is at that moment. It waits until the requests
// are gone: the caller has to check that they were carried out. If it fails before any volume is done, its own
// requests are withdrawn.
func Order(ctx context.Context, api kubernetes.Interface, key string, values map[string]string,
	admit func(*v1.PersistentVolume) error) (err error) {
	own, begun := map[string]string{}, false
	defer func() {
		if err != nil {
			err = withdraw(ctx, api, key, own, begun, err)
		}
	}()
	for _, name := range slices.Sorted(maps.Keys(values)) { // sorted, so that one of two callers gets them all
		_, err := Annotate(ctx, api, name, func(pv *v1.PersistentVolume) (Annotations, error) {
			if err := admit(pv); err != nil {
				delete(own, name)
				return nil, err
			}
			own[name] = values[name] // a write that fails may have taken effect
			return Annotations{key: new(values[name])}, nil
		})
		if err != nil {
			return err
		}
	}
	for name, value := range values {
		if err := awaitRemoval(ctx, api, name, key, value); err != nil {
			return err
		}
		begun = true
	}
	return nil
}

func awaitRemoval(ctx context.Context, api kubernetes.Interface, name, key, value string) error {
	for {
		pv, err := api.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
		if err == nil && pv.Annotations[key] != value {
			return nil
		}
		if Pause(ctx, 200*time.Millisecond) != nil {
			return errors.Join(errors.New("timed out"), err)
		}
	}
}

// withdraw removes the requests unless one has been carried out, and adds to cause which ones may still be.
func withdraw(ctx context.Context, api kubernetes.Interface, key string, values map[string]string, begun bool,
	cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), UndoTime)
	defer cancel()
	for name, value := range values {
		if !begun {
			if _, err := Withdraw(ctx, api, name, key, value); err == nil {
				continue
			}
		}
		cause = fmt.Errorf("%w; for volume %s it may still happen", cause, name)
	}
	return cause
}
