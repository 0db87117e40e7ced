package apply

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/delivery"
)

// Temporary tells whether an error says nothing about the revision: the API could not be reached, was overloaded or had
// no quorum, or the call was cancelled.
func Temporary(err error) bool {
	if joined, is := err.(interface{ Unwrap() []error }); is {
		return slices.ContainsFunc(joined.Unwrap(), Temporary)
	}
	_, unreached := errors.AsType[*url.Error](err)
	return unreached && !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		apierrors.IsServiceUnavailable(err) || apierrors.IsTooManyRequests(err) || apierrors.IsServerTimeout(err) ||
		apierrors.IsTimeout(err) || apierrors.IsUnauthorized(err)
}

// absent tells whether an error means that there is no such object, or not even its kind.
func absent(err error) bool { return apierrors.IsNotFound(err) || meta.IsNoMatchError(err) }

// unanswered tells whether a webhook has failed. An object that does not fit its schema has the code 500 too, but no reason.
func unanswered(err error) bool {
	return apierrors.ReasonForError(err) == metav1.StatusReasonInternalError
}

// about says which item an error is of, and what to do if that is known. It is nil for nil.
func (p *pass) about(item delivery.Item, err error) error {
	status, _ := errors.AsType[*apierrors.StatusError](err)
	switch {
	case err == nil:
		return nil
	case meta.IsNoMatchError(err):
		return fmt.Errorf("%s: %w: correct its apiVersion and kind, or add the CustomResourceDefinition", item, err)
	case apierrors.IsNotFound(err) && status != nil && status.ErrStatus.Details != nil &&
		status.ErrStatus.Details.Kind == "namespaces":
		return fmt.Errorf("%s: %w: add the Namespace to the files", item, err)
	}
	return fmt.Errorf("%s: %w", item, err)
}

// warn records a doubt for the Preview.
func (p *pass) warn(item delivery.Item, format string, args ...any) {
	text := item.String() + ": " + fmt.Sprintf(format, args...)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.warnings, text) {
		p.warnings = append(p.warnings, text)
	}
}

// warningsKey is the key of a context's func(string) that gets the API's warnings.
type warningsKey struct{}

// apiWarnings passes the warnings in the API's answers to the request's context.
type apiWarnings struct{}

// HandleWarningHeaderWithContext implements rest.WarningHandlerWithContext.
func (apiWarnings) HandleWarningHeaderWithContext(ctx context.Context, _ int, _, text string) {
	if warn, has := ctx.Value(warningsKey{}).(func(string)); has {
		warn(text)
	}
}
