package trust

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/bundle"
)

// errNoKeyLeft keeps a mistake in a manifest from opening the site to unsigned bundles.
var errNoKeyLeft = errors.New("no key is left to sign bundles: add the next key as a value, or with `rookery bundle trust`")

// distrustedSuffix ends the name of the blank entry that [Store.Set] writes. A manifest may have an entry whose name is the
// key's ID alone, and would overwrite that one.
const distrustedSuffix = ".distrusted"

// keysIn returns the keys that the data of the ConfigMap trusts. A blank value revokes a key: the one that was stored
// under that name, and any key whose ID is that name. A manifest can overwrite an entry that another writer has added,
// but cannot remove it.
func keysIn(data map[string]string) (keys []bundle.PublicKey, err error) {
	var revoked []string
	for _, name := range slices.Sorted(maps.Keys(data)) {
		if isBlank(data[name]) {
			revoked = append(revoked, revokedID(name))
			continue
		}
		key, err := bundle.ParsePublicKey(data[name])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if !slices.ContainsFunc(keys, key.Equal) {
			keys = append(keys, key)
		}
	}
	keys = slices.DeleteFunc(keys, func(key bundle.PublicKey) bool { return slices.Contains(revoked, key.ID()) })
	if len(keys) == 0 {
		return nil, errNoKeyLeft
	}
	return keys, nil
}

// revokedID returns the ID of the key that a blank entry of this name revokes.
func revokedID(name string) string {
	return strings.ToUpper(strings.TrimSuffix(name, distrustedSuffix))
}

func isBlank(value string) bool { return strings.TrimSpace(value) == "" }

// Check is for admission. It returns an error if a ConfigMap is that of the trusted keys, and its data would either lock
// out every bundle or let in unsigned ones.
func Check(namespace, name string, data map[string]string) error {
	if namespace != metav1.NamespaceSystem || name != keysName {
		return nil
	}
	_, err := keysIn(data)
	return err
}

// Keys returns the keys that may sign bundles for this site. A site without keys accepts unsigned bundles, so entries
// that yield no key are an error.
func (s Store) Keys(ctx context.Context) ([]bundle.PublicKey, error) {
	object, err := s.read(ctx, keysName)
	if err != nil || len(object.Data) == 0 {
		return nil, err
	}
	keys, err := keysIn(object.Data)
	if err != nil {
		return nil, fmt.Errorf("the ConfigMap kube-system/%s is invalid: %w", keysName, err)
	}
	return keys, nil
}

// Set trusts a key, or revokes it, also against later manifests that have it. The ConfigMap is deleted with its last key.
func (s Store) Set(ctx context.Context, key bundle.PublicKey, trusted bool) error {
	return s.change(ctx, keysName, func(data map[string]string) error {
		maps.DeleteFunc(data, func(name, text string) bool {
			other, err := bundle.ParsePublicKey(text)
			return err == nil && key.Equal(other) || isBlank(text) && revokedID(name) == key.ID()
		})
		if !trusted {
			data[key.ID()+distrustedSuffix] = ""
			if _, err := keysIn(data); errors.Is(err, errNoKeyLeft) {
				clear(data)
			}
			return nil
		}
		if _, taken := data[key.ID()]; taken {
			return fmt.Errorf("another key with the ID %s is trusted already: distrust that one first", key.ID())
		}
		data[key.ID()] = key.String()
		return nil
	})
}

// Adopt trusts the key that has signed a bundle, if the site has no key and has had no bundle. So a bundle that a
// service names at each start does not bring back a key that was distrusted.
func (s Store) Adopt(ctx context.Context, info bundle.Info) (trusted bool, err error) {
	keys, err := s.Keys(ctx)
	if err != nil || len(keys) > 0 || info.Key == "" {
		return false, err
	}
	if records, err := s.Records(ctx); err != nil || len(records) > 0 {
		return false, err
	}
	key, err := bundle.ParsePublicKey(info.Key)
	if err == nil {
		err = s.Set(ctx, key, true)
	}
	return err == nil, err
}
