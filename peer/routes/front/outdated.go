package front

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/outdated"
)

// CurrentLists makes the lists of /rookery/v1 that come from the replicated state as current as those of the Kubernetes
// API. It calls sync before each, and marks the answer as outdated if that fails, as without a quorum.
func CurrentLists(sync func(context.Context) error, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && listsState(r.URL.Path) {
			if err := sync(r.Context()); err != nil {
				outdated.Mark(w.Header(), err)
			}
		}
		h.ServeHTTP(w, r)
	})
}

func listsState(path string) bool {
	list := strings.TrimPrefix(path, "/rookery/v1/")
	if below, inNamespace := strings.CutPrefix(list, "namespaces/"); inNamespace {
		_, list, _ = strings.Cut(below, "/")
	}
	return slices.Contains([]string{
		"volumes", "kept", "restore-points", "pools", "storage/tasks", "backup-schedule", "tokens", "users", "settings", "images",
	}, list)
}
