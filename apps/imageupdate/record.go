package imageupdate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// recordKey has the entries as JSON. They are not annotations, since `rollout undo` takes those back too.
const recordKey = "/rookery/image-updates"

// maxTaken digests are remembered of an image. A tag does not return to one that is older.
const maxTaken = 10

// workload is what pods belong to.
type workload struct {
	Namespace string `json:"namespace"`
	Kind      string `json:"kind"`
	Name      string `json:"name"`
}

// String is as `rookery image list` names workloads.
func (w workload) String() string { return w.Namespace + "/" + strings.ToLower(w.Kind) + "/" + w.Name }

// use is an image of a workload, as its template names it.
type use struct {
	workload
	Ref string `json:"ref"`
}

// entry is what is known of a use. There is one only while there is something to say or to remember.
type entry struct {
	use
	UID types.UID `json:"uid,omitempty"` // of the workload

	// Running are the image IDs of its containers when the registry was last asked. Current is the digest that finds
	// that image on every peer; it stays while they differ from each other.
	Running []string `json:"running,omitempty"`
	Current string   `json:"current,omitempty"`
	// Newer is the digest of the tag, if a container runs another image. Failure is why that is not known.
	Newer   string `json:"newer,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Waits is why a workload that asks for Newer does not have it. Stuck says that this needs a person.
	Waits string `json:"waits,omitempty"`
	Stuck bool   `json:"stuck,omitempty"`

	// Base is the digest that the revision BaseRevision ran, whose template has none: an undo goes back to it.
	Base         string `json:"base,omitempty"`
	BaseRevision string `json:"baseRevision,omitempty"`
	// Taken have been in the template. None is taken twice.
	Taken []string `json:"taken,omitempty"`
}

func (e entry) worthKeeping() bool {
	return e.Newer != "" || e.Waits != "" || e.Base != "" || len(e.Taken) > 0
}

// took notes a digest of the template.
func (e *entry) took(digest string) {
	if digest != "" && !slices.Contains(e.Taken, digest) {
		e.Taken = slices.Concat(e.Taken[max(0, len(e.Taken)+1-maxTaken):], []string{digest})
	}
}

// read returns the stored entries, which are shared and must not be changed.
func read(store raftstore.Store) ([]entry, error) {
	kv, _ := store.Get(recordKey)
	if kv == nil {
		return nil, nil
	}
	decoded, err := kv.Memo(func(kv *raftstore.KV) (any, error) {
		var all []entry
		err := json.Unmarshal(kv.Value, &all)
		return all, err
	})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", recordKey, err)
	}
	return decoded.([]entry), nil
}

// write stores the entries, unless they are stored already.
func write(ctx context.Context, store raftstore.Store, entries map[use]*entry) error {
	var all []entry
	for _, e := range entries {
		if e.worthKeeping() {
			all = append(all, *e)
		}
	}
	slices.SortFunc(all, func(a, b entry) int { return cmp.Or(cmp.Compare(a.String(), b.String()), cmp.Compare(a.Ref, b.Ref)) })
	if old, err := read(store); err == nil && reflect.DeepEqual(old, all) {
		return nil
	}
	value, err := json.Marshal(all)
	if err == nil {
		_, err = store.Txn(ctx, raftstore.Txn{{Key: recordKey, If: raftstore.Any, Kind: raftstore.Put, Value: value}})
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", recordKey, err)
	}
	return nil
}
