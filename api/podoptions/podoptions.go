// Package podoptions is the annotation [Annotation] of a pod: what Docker can say of a container, and a PodSpec cannot.
// apps/compose/translate writes it and any manifest may, admission validates it, and the node agent acts on it.
package podoptions

import (
	"fmt"

	"sigs.k8s.io/json"
)

// Annotation holds [Options] as JSON.
const Annotation = "rookery.io/options"

// MaxHostname is the most bytes of [Options.Hostname].
const MaxHostname = 63

// Options are those of one pod. The zero value changes nothing.
type Options struct {
	// Containers are by the name of a container or an init container.
	Containers map[string]*Container `json:"containers,omitempty"`
	// Volumes are by the name of a volume of the pod.
	Volumes map[string]*Volume `json:"volumes,omitempty"`
	// FailWhenLost has the pod of a Job count as failed, with the condition DisruptionTarget, once it is evicted from a
	// dead peer. Without it, a Job with a podFailurePolicy waits until that peer is back or removed.
	FailWhenLost bool `json:"failWhenLost,omitempty"`
	// Hostname replaces that of the pod's spec, which can have neither capitals nor underscores.
	Hostname string `json:"hostname,omitempty"`

	Sandbox
	Resolver
}

// Container are the options of one container.
type Container struct {
	Process
	Lifecycle
}

// Of reads the options among a pod's annotations. Unknown fields are an error.
func Of(annotations map[string]string) (Options, error) {
	var o Options
	text, found := annotations[Annotation]
	if !found {
		return o, nil
	}
	if err := decode(text, &o); err != nil {
		return Options{}, fmt.Errorf("annotation %s: %w", Annotation, err)
	}
	return o, nil
}

// decode reads one JSON value as strictly as the API does: keys are case-sensitive, known, and there once.
func decode(text string, into any) error {
	strict, err := json.UnmarshalStrict([]byte(text), into)
	if err == nil && len(strict) > 0 {
		return strict[0]
	}
	return err
}

// Container returns the options of a container: the zero value if it has none.
func (o Options) Container(name string) Container {
	if c := o.Containers[name]; c != nil {
		return *c
	}
	return Container{}
}

// Volume returns the options of a volume: the zero value if it has none.
func (o Options) Volume(name string) Volume {
	if v := o.Volumes[name]; v != nil {
		return *v
	}
	return Volume{}
}
