package restore

import (
	"context"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/retry"
)

// namespace completes the step of a namespace that exists, perhaps without the labels that its pods and policies
// need. The restore of a single claim only says so.
func (p *planner) namespace(s *Step, live *unstructured.Unstructured) {
	lacking, differing := mergeMetadata(live.DeepCopy(), s.object)
	var notes []string
	switch {
	case len(lacking) == 0:
	case p.request.Claim != "":
		notes = append(notes, "it lacks the saved "+strings.Join(lacking, ", "))
	default:
		s.Action, notes = Update, append(notes, "it gets the saved "+strings.Join(lacking, ", "))
	}
	if len(differing) > 0 {
		notes = append(notes, "it keeps its own value of "+strings.Join(differing, ", "))
	}
	s.Note = strings.Join(notes, "; ")
}

// addMetadata gives the object in the cluster the saved labels and annotations that it lacks.
func (s Step) addMetadata(ctx context.Context) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		live, err := s.resource.Get(ctx, s.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		mergeMetadata(live, s.object)
		_, err = s.resource.Update(ctx, live, metav1.UpdateOptions{})
		return err
	})
}

// mergeMetadata adds to live the labels and annotations of saved that it lacks. It names these, and those of which
// live has another value.
func mergeMetadata(live, saved *unstructured.Unstructured) (lacking, differing []string) {
	merge := func(kind string, have, want map[string]string) map[string]string {
		for _, key := range slices.Sorted(maps.Keys(want)) {
			if value, ok := have[key]; !ok {
				lacking = append(lacking, kind+" "+key)
			} else if value != want[key] {
				differing = append(differing, kind+" "+key)
			}
		}
		if want == nil {
			return have
		}
		maps.Copy(want, have) // the getters return copies
		return want
	}
	live.SetLabels(merge("label", live.GetLabels(), saved.GetLabels()))
	live.SetAnnotations(merge("annotation", live.GetAnnotations(), saved.GetAnnotations()))
	return lacking, differing
}
