package storage

import (
	"encoding/json"
	"slices"
	"strings"
)

const (
	// heldByAnnotation of a Source has its [holders] as JSON.
	heldByAnnotation = "delivery.rookery.io/held-by"
	// legacyHold, followed by the IDs, is all that versions without that annotation write and read. A restore may pass
	// between their leaders and ours during an upgrade.
	legacyHold = "data is being restored, by operation "
)

// holders are the restores that keep a Source on hold. A hold without any is a person's.
type holders struct {
	Operations []string `json:"operations"`
	// Hold is the Source's spec.hold. Whoever changes that outdates the annotation.
	Hold string `json:"hold"`
}

func holdersOf(hold, annotation string) holders {
	var noted holders
	if json.Unmarshal([]byte(annotation), &noted) == nil && noted.Hold == hold {
		return noted
	}
	if ids, legacy := strings.CutPrefix(hold, legacyHold); legacy {
		return holders{strings.Fields(ids), hold}
	}
	return holders{Hold: hold}
}

// with adds or removes an operation, unless the hold is a person's.
func (h holders) with(id string, held bool) (next holders, changed bool) {
	if h.Hold != "" && len(h.Operations) == 0 || slices.Contains(h.Operations, id) == held {
		return h, false
	}
	ids := slices.DeleteFunc(slices.Clone(h.Operations), func(other string) bool { return other == id })
	if held {
		ids = append(ids, id)
	} else if len(ids) == 0 {
		return holders{}, true
	}
	return holders{ids, legacyHold + strings.Join(ids, " ")}, true
}

// patch returns the merge patch that gives a Source these holders.
func (h holders) patch(resourceVersion string) ([]byte, error) {
	var hold, annotation any // null removes them
	if h.Hold != "" {
		encoded, err := json.Marshal(h)
		if err != nil {
			return nil, err
		}
		hold, annotation = h.Hold, string(encoded)
	}
	return json.Marshal(map[string]map[string]any{
		"metadata": {"resourceVersion": resourceVersion, "annotations": map[string]any{heldByAnnotation: annotation}},
		"spec":     {"hold": hold},
	})
}
