package consoleapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

type problems struct {
	Problems []adminwire.Problem `json:"problems"`
	Remarks  []adminwire.Problem `json:"remarks"`
}

func (ro *Namespaced) problems(r *http.Request, namespace string) (any, error) {
	all, err := ro.current.get(r.Context(), func(ctx context.Context) (all problems, _ error) {
		all.Problems, all.Remarks = ro.cluster.Problems(ctx)
		return all, nil
	})
	return problems{within(namespace, all.Problems), within(namespace, all.Remarks)}, err
}

func (ro *Namespaced) problemHistory(r *http.Request, namespace string) (any, error) {
	created, err := ro.created(namespace)
	if err != nil {
		return nil, err
	}
	all, err := ro.history.get(r.Context(), func(ctx context.Context) ([]adminwire.Problem, error) {
		return ro.cluster.History(ctx), nil
	})
	return slices.DeleteFunc(within(namespace, all), func(p adminwire.Problem) bool { return p.Since.Before(created) }), err
}

// within are the problems of the objects in a namespace.
func within(namespace string, all []adminwire.Problem) []adminwire.Problem {
	own := []adminwire.Problem{}
	for _, p := range all {
		if p.Object.Namespace != namespace {
			continue
		}
		p.What, p.Redacted = redacted(p), ""
		own = append(own, p)
	}
	return own
}

// redacted returns what a problem tells the users of its namespace. Only that of a published port names what their own
// objects and events do not, and an earlier version has not redacted it.
func redacted(p adminwire.Problem) string {
	if name := p.Object.Namespace + "/" + p.Object.Name; p.Redacted == "" && p.ID == "service/"+name+"/published" {
		return "Service " + name + " does not answer at a published port: an administrator sees why in `rookery status`"
	}
	return cmp.Or(p.Redacted, p.What)
}
