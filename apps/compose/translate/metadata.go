package translate

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// annotateLabels keeps the labels and annotations of the pod's services as annotations of its template, and their
// deploy.labels as annotations of its workload.
func (t *translation) annotateLabels(p *pod) {
	ofPod := annotator{annotations: p.template.Annotations, rest: map[string]map[string]string{}}
	ofWorkload := annotator{annotations: p.annotations, rest: map[string]map[string]string{}}
	for _, s := range p.services {
		t.annotate(ofPod, s, "annotations", s.Annotations)
		t.annotate(ofPod, s, "labels", s.Labels)
		t.annotate(ofWorkload, s, "deploy.labels", s.deployment().Labels)
	}
	for _, a := range []annotator{ofPod, ofWorkload} {
		if len(a.rest) > 0 {
			text, _ := json.Marshal(a.rest) // maps of strings cannot fail
			a.annotations[compose.LabelsAnnotation] = string(text)
		}
		if err := apivalidation.ValidateAnnotationsSize(a.annotations); err != nil {
			t.refuse(p.services[0].key("labels"), "%v: shorten the labels", err)
		}
	}
}

// annotator fills the annotations of one object.
type annotator struct {
	annotations map[string]string
	// rest becomes [compose.LabelsAnnotation].
	rest map[string]map[string]string
}

func (t *translation) annotate(a annotator, s *service, key string, labels map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		before, taken := a.annotations[name]
		value := t.shownLabel(s, key, name, labels[name])
		switch {
		case name == podoptions.Annotation || strings.HasPrefix(name, "compose.rookery.io/"):
			t.refuse(s.key(key), "%q is written by the translation itself: remove it", name)
		case name == rollout.UpdateAnnotation:
			t.refuse(s.key(key), "%s needs a strategy that goes with it: write x-rookery: {update: …} instead", name)
		case len(validation.IsQualifiedName(strings.ToLower(name))) == 0 && (!taken || before == value):
			a.annotations[name] = value
		default:
			if a.rest[s.Name] == nil {
				a.rest[s.Name] = map[string]string{}
			}
			a.rest[s.Name][name] = value
		}
	}
}
