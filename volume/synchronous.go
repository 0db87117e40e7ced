package volume

import (
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

const (
	// SynchronousAnnotation of a claim says whether its copy has a write before that is acknowledged: "true", "strict"
	// or "false". It takes precedence over the parameter of its class.
	SynchronousAnnotation = "rookery.io/synchronous"
	// SynchronousClass is the StorageClass of replicated volumes that are synchronous even on a single peer.
	SynchronousClass = "synchronous"

	synchronousParameter = "synchronous"
)

// ParseSynchrony reads a value of [SynchronousAnnotation].
func ParseSynchrony(text string) (lifecycle.Synchrony, error) {
	switch s := lifecycle.Synchrony(text); s {
	case lifecycle.Synchronous, lifecycle.Strict:
		return s, nil
	case "false":
		return "", nil
	}
	return "", fmt.Errorf("write %s, %s or false", lifecycle.Synchronous, lifecycle.Strict)
}

// readSynchrony sets r.Synchrony from the claim's annotation, or else from the class's parameter. If neither is set, a
// volume with copies is synchronous by default. If the claim is gone or its value is invalid, a volume that is recorded as
// synchronous stays so.
func readSynchrony(r *lifecycle.Record, pv *v1.PersistentVolume, claim *v1.PersistentVolumeClaim) {
	if Kind(pv) != KindReplicated {
		return
	} else if claim == nil {
		r.Synchrony = r.Synchronous
		return
	}
	text, given := claim.Annotations[SynchronousAnnotation]
	if !given {
		text = attribute(pv, synchronousParameter)
	}
	switch asked, err := ParseSynchrony(text); {
	case err == nil:
		r.Synchrony = asked
	case text != "" && r.Synchronous != "":
		r.Synchrony = r.Synchronous
	case r.Wanted > 0:
		r.Synchrony, r.ByDefault = lifecycle.Synchronous, true
	}
}

// storedState is a [StateAnnotation]. The copies of a synchronous volume that are in sync are stored under their own key.
type storedState struct {
	lifecycle.State
	Promotable []string `json:"promotable,omitempty"`
}

func encodeState(s lifecycle.State) ([]byte, error) {
	stored := storedState{State: s}
	if s.Synchronous != "" {
		stored.InSync, stored.Promotable = nil, s.InSync
	}
	return json.Marshal(stored)
}

func decodeState(text string) (lifecycle.State, error) {
	var stored storedState
	err := json.Unmarshal([]byte(text), &stored)
	if stored.Synchronous != "" {
		stored.InSync = stored.Promotable
	}
	return stored.State, err
}
