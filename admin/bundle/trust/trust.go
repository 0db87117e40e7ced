// Package trust is what a site remembers for bundles: the keys that it trusts, and the last bundle of each name.
// Both are ConfigMaps of kube-system, so that they are in backups, and a bundle's own files can bring a further key.
package trust

import (
	"context"
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/util/retry"
)

const (
	keysName    = "rookery-bundle-keys" // each value is a public key, or blank
	recordsName = "rookery-bundles"     // each value is a Record in JSON, by the bundle's name

	// pruneAnnotation is delivery.PruneAnnotation. A Source that has brought a key must not take all keys along.
	pruneAnnotation = "delivery.rookery.io/prune"
)

// Store reads and writes them.
type Store struct{ maps corev1.ConfigMapInterface }

// New asks nothing yet.
func New(client kubernetes.Interface) Store {
	return Store{client.CoreV1().ConfigMaps(metav1.NamespaceSystem)}
}

// Records are by the bundles' names.
func (s Store) Records(ctx context.Context) (Records, error) {
	object, err := s.read(ctx, recordsName)
	if err != nil {
		return nil, err
	}
	return decode(object.Data)
}

// Update writes the record that next makes of the current ones. next may be called more than once.
func (s Store) Update(ctx context.Context, name string, next func(Records) (Record, error)) error {
	return s.change(ctx, recordsName, func(data map[string]string) error {
		records, err := decode(data)
		if err != nil {
			return err
		}
		record, err := next(records)
		if err != nil {
			return err
		}
		text, err := json.Marshal(record)
		data[name] = string(text)
		return err
	})
}

func decode(data map[string]string) (Records, error) {
	records := Records{}
	for name, text := range data {
		var record Record
		if err := json.Unmarshal([]byte(text), &record); err != nil {
			return nil, fmt.Errorf("correct or remove %s in the ConfigMap kube-system/%s: %w", name, recordsName, err)
		}
		records[name] = record
	}
	return records, nil
}

// read returns a new ConfigMap for one that does not exist.
func (s Store) read(ctx context.Context, name string) (*v1.ConfigMap, error) {
	object, err := s.maps.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		kept := map[string]string{pruneAnnotation: "false"}
		return &v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: kept}}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the ConfigMap kube-system/%s: %w", name, err)
	}
	return object, nil
}

// change edits the data of a ConfigMap, and deletes the ConfigMap if no data is left.
func (s Store) change(ctx context.Context, name string, edit func(data map[string]string) error) error {
	raced := func(err error) bool { return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) }
	return retry.OnError(retry.DefaultRetry, raced, func() error {
		object, err := s.read(ctx, name)
		if err != nil {
			return err
		}
		exists := object.Data != nil || object.ResourceVersion != ""
		if object.Data == nil {
			object.Data = map[string]string{}
		}
		if err := edit(object.Data); err != nil {
			return err
		}
		switch {
		case len(object.Data) == 0 && !exists:
		case len(object.Data) == 0:
			err = s.maps.Delete(ctx, name, *metav1.NewRVDeletionPrecondition(object.ResourceVersion))
		case exists:
			_, err = s.maps.Update(ctx, object, metav1.UpdateOptions{})
		default:
			_, err = s.maps.Create(ctx, object, metav1.CreateOptions{})
		}
		if err != nil {
			return fmt.Errorf("write the ConfigMap kube-system/%s: %w", name, err)
		}
		return nil
	})
}
