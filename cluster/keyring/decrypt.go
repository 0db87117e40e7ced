package keyring

import (
	"context"
	"fmt"

	"k8s.io/apiserver/pkg/storage/value"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// Decrypt is the clear value of a Secret from a backup's state. It fails if none of the keys opens it; [Restored] tells
// whether the right one is among them.
func Decrypt(ctx context.Context, kv *raftstore.KV, keys []Key) ([]byte, error) {
	clear, _, err := transformer(keys, "").TransformFromStorage(ctx, kv.Value, value.DefaultContext(kv.Key))
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", kv.Key, err)
	}
	return clear, nil
}
