package perform

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
)

// report is a deploy.Reporter that keeps the findings. The page reads the progress from the objects.
type report struct {
	mu    sync.Mutex
	found []compose.Finding
}

func (r *report) Progress(_, _, _ string) {}

func (r *report) Finding(f compose.Finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.found = append(r.found, f)
}

// findings are sorted by severity, from the highest.
func (r *report) findings(dir string) (all []errand.Finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.SortStableFunc(r.found, func(a, b compose.Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	words := map[compose.Severity]string{compose.Note: "note", compose.Warning: "warning", compose.Refusal: "refusal"}
	for _, f := range r.found {
		all = append(all, errand.Finding{Severity: words[f.Severity], Path: f.Path, Message: withoutDir(f.Message, dir)})
	}
	return all
}

// withoutDir names the files in a message as the user knows them.
func withoutDir(message, dir string) string {
	return strings.NewReplacer(dir+"/", "", dir, ".").Replace(message)
}

func changesOf(differences []deploy.Difference) (all []errand.Change) {
	for _, d := range differences {
		all = append(all, errand.Change{Before: shown(d.Before), After: shown(d.After)})
	}
	return all
}

// shown is an object without what the server keeps, and without a Secret's values. Those never change: the name of a
// project's Secret has a hash of them.
func shown(o *unstructured.Unstructured) map[string]any {
	if o == nil {
		return nil
	}
	fields := o.DeepCopy().Object
	delete(fields, "status")
	for _, name := range []string{"managedFields", "resourceVersion", "generation", "uid", "creationTimestamp"} {
		unstructured.RemoveNestedField(fields, "metadata", name)
	}
	unstructured.RemoveNestedField(fields, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
	for _, name := range []string{"data", "stringData"} {
		if values, has := fields[name].(map[string]any); has && o.GetKind() == "Secret" {
			for key := range values {
				values[key] = "(hidden)"
			}
		}
	}
	return fields
}
