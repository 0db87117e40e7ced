package keyring

import (
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// Used are the names of the keys that Secrets are encrypted with in the local state, sorted.
func (r *Ring) Used() ([]string, error) {
	stale, err := staleSecrets(r.store, "")
	var names []string
	for _, kv := range stale {
		names = append(names, keyOf(kv.Value))
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// Lacking are the names that none of the keys has.
func Lacking(names []string, keys []Key) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return has(keys, name) })
}

// Restored is what becomes of a key of the store when a backup begins a new cluster that has only these keys: Secrets that
// cannot be read are left out.
func Restored(kv *raftstore.KV, keys []Key) *raftstore.KV {
	var needs string
	switch {
	case kv.Key == RecordKey:
		needs = decodeRecord(kv).Key
	case strings.HasPrefix(kv.Key, SecretsPrefix), strings.HasPrefix(kv.Key, PrivatePrefix):
		needs = keyOf(kv.Value)
	}
	if needs != "" && !has(keys, needs) {
		return nil
	}
	return kv
}
