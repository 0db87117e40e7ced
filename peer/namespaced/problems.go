package namespaced

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

type problems struct {
	Problems []admin.Problem `json:"problems"`
	Remarks  []admin.Problem `json:"remarks"`
}

func (ro *Routes) problems(r *http.Request, namespace string) (any, error) {
	all, err := ro.current.get(r.Context(), func(ctx context.Context) (all problems, _ error) {
		all.Problems, all.Remarks = ro.cluster.Problems(ctx)
		return all, nil
	})
	return problems{within(namespace, all.Problems), within(namespace, all.Remarks)}, err
}

func (ro *Routes) problemHistory(r *http.Request, namespace string) (any, error) {
	created, err := ro.created(namespace)
	if err != nil {
		return nil, err
	}
	all, err := ro.history.get(r.Context(), func(ctx context.Context) ([]admin.Problem, error) {
		return ro.cluster.History(ctx), nil
	})
	return slices.DeleteFunc(within(namespace, all), func(p admin.Problem) bool { return p.Since.Before(created) }), err
}

// within are the problems of the objects in a namespace.
func within(namespace string, all []admin.Problem) []admin.Problem {
	own := []admin.Problem{}
	for _, p := range all {
		if p.Object.Namespace != namespace {
			continue
		}
		if strings.HasSuffix(p.ID, "/published") {
			p.What = withoutOthers(namespace, p.What)
		}
		own = append(own, p)
	}
	return own
}

// withoutOthers takes out of the problem of a published port which object of another namespace has that port. No other
// problem names what the namespace's own objects and events do not.
func withoutOthers(namespace, what string) string {
	named := regexp.MustCompile(`\b(Service|pod) ([a-z0-9-]+)/[a-z0-9.-]+`)
	return named.ReplaceAllStringFunc(what, func(object string) string {
		if parts := named.FindStringSubmatch(object); parts[2] != namespace {
			return "a " + parts[1] + " of another namespace"
		}
		return object
	})
}
