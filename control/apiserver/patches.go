package apiserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	ktypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/internal/yamllimit"
)

// maxPatchWork bounds a merge patch: its bytes times its levels. The library that
// merges reads what is nested once for every level above it, so that 40 kB of nothing
// but brackets would keep a core busy for a minute and take gigabytes. The largest
// object, 3 MiB, may have 21 levels; one of 100 kB has room for 600.
const maxPatchWork = 64 << 20

// withBodyCheck refuses patches and YAML with which the libraries do not cope.
func (s *Server) withBodyCheck(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		check := bodyCheck(r)
		if check == nil {
			h.ServeHTTP(w, r)
			return
		}
		body, err := io.ReadAll(r.Body)
		var tooLarge *http.MaxBytesError
		switch {
		case errors.As(err, &tooLarge): // what was read is too much for the handlers too, and they say so
		case err != nil:
			s.fail(w, r, apierrors.NewBadRequest(fmt.Sprintf("read the body: %v", err)))
			return
		}
		if err := check(body); err != nil {
			s.fail(w, r, apierrors.NewBadRequest(err.Error()))
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		h.ServeHTTP(w, r)
	})
}

// bodyCheck is what looks at the body of a request; nil: nothing has to.
func bodyCheck(r *http.Request) func([]byte) error {
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	info, known := request.RequestInfoFrom(r.Context())
	switch kind = strings.ToLower(strings.TrimSpace(kind)); {
	case r.Body == nil || !known || longRunning(r, info): // a proxy's body is not ours
		return nil
	case info.IsResourceRequest && (kind == runtime.ContentTypeYAML || kind == string(ktypes.ApplyYAMLPatchType)):
		return checkAliases
	case r.Method != http.MethodPatch:
		return nil
	case kind == string(ktypes.MergePatchType):
		return checkMergePatch
	case kind == string(ktypes.JSONPatchType):
		return checkJSONPatch
	}
	return nil
}

// checkAliases parses only what can have an alias. Most clients apply JSON.
func checkAliases(body []byte) error {
	if !bytes.ContainsRune(body, '&') || !bytes.ContainsRune(body, '*') || json.Valid(body) {
		return nil
	}
	_, _, err := yamllimit.Parse(body, yamllimit.ManifestDepth)
	return err
}

func checkMergePatch(body []byte) error {
	if levels := depth(body); levels*len(body) > maxPatchWork {
		return fmt.Errorf("a merge patch of %d bytes may not be nested %d levels deep: send a smaller one, or a JSON patch", len(body), levels)
	}
	return nil
}

// checkJSONPatch finds the replacement of a whole object by nothing, at which the library
// that applies it panics.
func checkJSONPatch(body []byte) error {
	var operations []map[string]*json.RawMessage
	if json.Unmarshal(body, &operations) != nil {
		return nil // the handlers say what is wrong
	}
	is := func(raw *json.RawMessage, want string) bool {
		var s string
		return raw != nil && json.Unmarshal(*raw, &s) == nil && s == want
	}
	for i, op := range operations {
		if _, ok := op["value"]; !ok && is(op["op"], "replace") && is(op["path"], "") {
			return fmt.Errorf("operation %d of the JSON patch replaces the whole object and has no value", i)
		}
	}
	return nil
}

// depth is how deep a JSON text is nested. It does not matter what it says of one that is
// not well formed, as long as it is not less than a parser would find before it stops.
func depth(text []byte) int {
	level, most := 0, 0
	inString, escaped := false, false
	for _, c := range text {
		switch {
		case escaped:
			escaped = false
		case inString:
			escaped, inString = c == '\\', c != '"'
		case c == '"':
			inString = true
		case c == '{' || c == '[':
			level++
			most = max(most, level)
		case c == '}' || c == ']':
			level--
		}
	}
	return most
}
