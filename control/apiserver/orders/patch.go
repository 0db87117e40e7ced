package orders

import (
	"encoding/json"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// patch is a merge patch.
type patch map[string]any

// with sets the field at a path, and returns p. The value nil removes the field from the object.
func (p patch) with(value any, path ...string) patch {
	if len(path) > 1 {
		inner, has := p[path[0]].(patch)
		if !has {
			inner = patch{}
		}
		value = inner.with(value, path[1:]...)
	}
	p[path[0]] = value
	return p
}

func (p patch) json() []byte {
	text, _ := json.Marshal(p) // strings and numbers always encode
	return text
}

func patchOptions() metav1.PatchOptions { return metav1.PatchOptions{FieldManager: "rookery-orders"} }
