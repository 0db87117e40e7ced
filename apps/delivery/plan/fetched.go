package plan

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// Of is a hash of what decides which revisions a Source accepts.
func Of(source *delivery.Source) string {
	text, _ := json.Marshal([]any{source.Spec.Origin, source.Spec.Path, source.Spec.Keys}) // strings and numbers
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8])
}

// Known records a fetched revision that the site has, or has rejected, and reports whether it is one. It may have come
// with a commit that changes nothing for this site: the good revision gets that commit's name.
func Known(source *delivery.Source, fetched delivery.Revision) bool {
	status := &source.Status
	head, rejected := status.Current, status.Rejected
	if Forward(*status) {
		head = &status.Update.Revision
	}
	switch {
	case head != nil && head.Digest == fetched.Digest:
		if status.Update == nil { // an update keeps the name of the commit that may be to blame
			head.Version, status.Rejected = fetched.Version, nil
		}
	case rejected == nil:
		return false
	case rejected.ID == fetched.ID && status.Current.ID != fetched.ID: // another variable does not bring a commit back
	case rejected.Digest != fetched.Digest && !slices.Contains(rejected.Earlier, fetched.Digest):
		return false
	}
	status.Next = nil
	Clear(status, delivery.StepFetch, delivery.StepVerify, delivery.StepRender)
	Clear(status, delivery.StepCheck, delivery.StepImages, delivery.StepCheckpoint)
	return true
}

// Stage makes a new revision, which has passed the dry run and is stored, the next one.
func Stage(source *delivery.Source, fetched delivery.Revision, now time.Time) {
	status := &source.Status
	Clear(status, delivery.StepFetch, delivery.StepVerify, delivery.StepRender, delivery.StepCheck)
	if status.Next == nil || status.Next.Digest != fetched.Digest {
		status.Next = &delivery.Next{Since: metav1.NewTime(now)}
		Clear(status, delivery.StepImages, delivery.StepCheckpoint)
	}
	status.Next.Revision, status.Next.Of = fetched, Of(source)
}

// NotFetched records why there is no revision. If the origin has answered, the next revision is no longer what it has,
// and is dropped: the broken one may have been meant to withdraw it.
func NotFetched(source *delivery.Source, failure delivery.Failure) {
	status := &source.Status
	answered, edited := failure.Step != delivery.StepFetch, source.Generation != status.ObservedGeneration
	for _, step := range []delivery.Step{delivery.StepFetch, delivery.StepVerify, delivery.StepRender, delivery.StepCheck} {
		if (answered || edited) && step != failure.Step {
			Clear(status, step)
		}
	}
	if answered || status.Next != nil && status.Next.Of != Of(source) {
		status.Next = nil
		Clear(status, delivery.StepImages, delivery.StepCheckpoint)
	}
	Record(status, failure)
}
