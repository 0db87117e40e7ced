package selfupdate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

// KeyFile is a data directory, for the keys that the machine itself trusts. A witness takes updates by these alone:
// nothing of the cluster runs on its machine, so the cluster's administrators must not be able to choose them.
type KeyFile string

func (f KeyFile) path() string { return filepath.Join(string(f), "bundle-keys") }

// Required is [KeyFile.Keys], and an error with the cure if there are none.
func (f KeyFile) Required(ctx context.Context) ([]bundle.PublicKey, error) {
	keys, err := f.Keys(ctx)
	if err == nil && len(keys) == 0 {
		err = errors.New("a witness has trusted keys of its own, and this one has none: run `rookery bundle trust` there")
	}
	return keys, err
}

// TakesUnsigned is an error if there is a key. A service that names a bundle on a stick would otherwise install
// whatever is put there.
func (f KeyFile) TakesUnsigned(ctx context.Context) error {
	keys, err := f.Keys(ctx)
	if err == nil && len(keys) > 0 {
		err = fmt.Errorf("the bundle is not signed, and this machine trusts the key %s: pack it with --key, or remove %s",
			keys[0].ID(), f.path())
	}
	return err
}

// Keys returns the trusted keys.
func (f KeyFile) Keys(context.Context) (keys []bundle.PublicKey, err error) {
	text, err := os.ReadFile(f.path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, line := range strings.Fields(string(text)) {
		key, err := bundle.ParsePublicKey(line)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", f.path(), err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// Set trusts a key, or ends that.
func (f KeyFile) Set(ctx context.Context, key bundle.PublicKey, trusted bool) error {
	keys, err := f.Keys(ctx)
	if err != nil {
		return err
	}
	if keys = slices.DeleteFunc(keys, key.Equal); trusted {
		keys = append(keys, key)
	}
	var text []byte
	for _, key := range keys {
		text = fmt.Appendln(text, key)
	}
	return durable.Replace(f.path(), text)
}
