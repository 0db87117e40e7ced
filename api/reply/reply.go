// Package reply gives the routes beside the Kubernetes API one form of bodies and errors. Package peer/routes/caller exports it.
package reply

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// maxBody is what the Kubernetes API takes too.
const maxBody = 3 << 20

// statusError is an error with an HTTP status.
type statusError struct {
	error
	code int
}

func (e statusError) Unwrap() error { return e.error }

// Errorf is [fmt.Errorf] for an error that [JSON] answers with an HTTP status.
func Errorf(code int, format string, args ...any) error {
	return statusError{fmt.Errorf(format, args...), code}
}

// BadRequest is the sender's mistake.
func BadRequest(format string, args ...any) error {
	return Errorf(http.StatusBadRequest, format, args...)
}

// Read decodes the JSON body of r, of 3 MiB at most, and refuses unknown fields. No body leaves v as it is.
func Read(r *http.Request, v any) error {
	body := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxBody))
	body.DisallowUnknownFields()
	var tooLarge *http.MaxBytesError
	switch err := body.Decode(v); {
	case errors.Is(err, io.EOF):
		return nil
	case errors.As(err, &tooLarge):
		return Errorf(http.StatusRequestEntityTooLarge, "the request is larger than %d MiB: send less at once", maxBody>>20)
	case err != nil:
		return BadRequest("the request's body is not the JSON that this route takes: %w", err)
	}
	if _, err := body.Token(); !errors.Is(err, io.EOF) {
		return BadRequest("the request's body goes on after its JSON object: send one object")
	}
	return nil
}

// JSON answers with v as JSON, or with {"error": …} if err is not nil. The status is that of [Errorf] or of a
// Kubernetes error, wrapped or not; 503 without quorum; else 500.
func JSON(w http.ResponseWriter, v any, err error) {
	code := http.StatusOK
	if err != nil {
		v, code = map[string]string{"error": err.Error()}, statusOf(err)
	}
	body, err := json.Marshal(v)
	if err != nil {
		JSON(w, nil, fmt.Errorf("encode the answer: %w", err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has gone, and then there is nobody to tell
}

// Answer returns a handler that replies with what h returns.
func Answer(h func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := h(r)
		JSON(w, v, err)
	}
}

func statusOf(err error) int {
	var own statusError
	var api apierrors.APIStatus
	var noQuorum *raftstore.NoQuorumError
	switch {
	case errors.As(err, &own):
		return own.code
	case errors.As(err, &api) && api.Status().Code >= http.StatusBadRequest:
		return int(api.Status().Code)
	case errors.As(err, &noQuorum):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}
