package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

// Temporary tells whether an error says nothing about the revision: the API could not be reached, was overloaded or had
// no quorum, or the call was cancelled.
func Temporary(err error) bool {
	return anyCause(err, func(err error) bool {
		_, unreached := errors.AsType[*url.Error](err)
		return unreached && !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
			apierrors.IsServiceUnavailable(err) || apierrors.IsTooManyRequests(err) || apierrors.IsServerTimeout(err) ||
			apierrors.IsTimeout(err) || apierrors.IsUnauthorized(err)
	})
}

// anyCause tells whether an error or any that it wraps matches. errors.As stops at the first of a type.
func anyCause(err error, matches func(error) bool) bool {
	if joined, is := err.(interface{ Unwrap() []error }); is {
		return slices.ContainsFunc(joined.Unwrap(), func(err error) bool { return anyCause(err, matches) })
	}
	return err != nil && (matches(err) || anyCause(errors.Unwrap(err), matches))
}

// hasFinding tells whether a Compose project was refused with a finding that matches.
func hasFinding(err error, matches func(compose.Finding) bool) bool {
	return anyCause(err, func(err error) bool {
		refused, is := err.(*deploy.RefusedError)
		return is && slices.ContainsFunc(refused.Findings, matches)
	})
}

// absent tells whether an error means that there is no such object, or not even its kind.
func absent(err error) bool { return apierrors.IsNotFound(err) || meta.IsNoMatchError(err) }

// unanswered tells whether a webhook has failed. An object that does not fit its schema has the code 500 too, but no reason.
func unanswered(err error) bool {
	return apierrors.ReasonForError(err) == metav1.StatusReasonInternalError
}

// about says which item an error is of, and what to do if that is known. It is nil for nil.
func (p *pass) about(item delivery.Item, err error) error {
	if err == nil {
		return nil
	}
	text := item.String() + ": " + serverWords.ReplaceAllString(err.Error(), "")
	if place := p.places[item]; place != "" {
		text = place + ": " + text
	}
	status, _ := errors.AsType[*apierrors.StatusError](err)
	switch o := p.declared[item]; {
	case meta.IsNoMatchError(err) && item.Group == "helm.toolkit.fluxcd.io":
		text += ": this is Flux's kind; a Source has its own, with the apiVersion " + delivery.APIVersion
	case meta.IsNoMatchError(err):
		text += ": correct its apiVersion and kind, or add the CustomResourceDefinition"
	case apierrors.IsNotFound(err) && status != nil && status.ErrStatus.Details != nil &&
		status.ErrStatus.Details.Kind == "namespaces":
		text += ": add the Namespace to the files"
	case o != nil && quantityWords.MatchString(text): // the API names no field
		if bad := badQuantity(o.Object, ""); bad != "" {
			text = quantityWords.ReplaceAllLiteralString(text, bad+", which is not a quantity: write it like 100Mi, 2G or 500m")
		}
	}
	return &rewordedError{err, text}
}

var (
	// serverWords are the API server's account of the step at which it has found a mistake.
	serverWords = regexp.MustCompile(`failed to create typed patch object \([^)]*\): (errors:\s*)?|` +
		`failed to convert new object \([^)]*\) to proper version: |unable to convert unstructured object to \S+, Kind=\w+: |` +
		`\w+ in version "\w+" cannot be handled as an? \w+: (strict decoding error: )?`)
	quantityWords = regexp.MustCompile(`quantities must match the regular expression.*|unable to parse quantity's suffix`)
	quantityPath  = regexp.MustCompile(`\.((requests|limits|hard|capacity)\..+|sizeLimit)$`)
)

// badQuantity says which field below path should be a quantity and is none; "" if there is no such field.
func badQuantity(value any, path string) (found string) {
	switch value := value.(type) {
	case string:
		if _, err := resource.ParseQuantity(value); err != nil && quantityPath.MatchString(path) {
			return fmt.Sprintf("%s is %q", path[1:], value)
		}
	case []any:
		for i, item := range value {
			found = cmp.Or(found, badQuantity(item, fmt.Sprintf("%s[%d]", path, i)))
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			found = cmp.Or(found, badQuantity(value[key], path+"."+key))
		}
	}
	return found
}

type rewordedError struct {
	cause error
	text  string
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }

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
