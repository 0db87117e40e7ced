package imageupdate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// answer is a registry's: a name by digest, or why there is none.
type answer struct {
	name string
	err  error
}

// check asks the registries about these uses, and brings their entries up to date.
func (l *leader) check(ctx context.Context, uses []use, now map[use]*running, entries map[use]*entry) error {
	var q facts.Question
	for _, u := range uses {
		for _, id := range now[u].ids {
			q.Images = include(q.Images, id)
		}
	}
	known := catalog(l.Site.Survey(ctx, "", q))
	answers, asked := map[use]answer{}, map[string]answer{}
	for _, u := range uses {
		if l.Every == 0 || !known.pulled(now[u].ids) {
			continue
		}
		a, err := l.ask(ctx, u, now[u], asked)
		if err != nil {
			return err
		}
		if answers[u] = a; a.err == nil {
			q.Images = include(q.Images, a.name)
		}
	}
	if slices.ContainsFunc(uses, func(u use) bool { return answers[u].name != "" }) {
		known = l.Site.Survey(ctx, "", q)
	}
	for _, u := range uses {
		if entries[u] == nil {
			entries[u] = &entry{use: u}
		}
		entries[u].learn(now[u].ids, answers[u], known)
	}
	return ctx.Err()
}

// ask asks once for each tag and set of logins, and no more of a registry that cannot be reached.
func (l *leader) ask(ctx context.Context, u use, r *running, asked map[string]answer) (answer, error) {
	ref, registry := tagged(u.Ref), images.Registry(u.Ref)
	key := ref
	if len(r.pod.Spec.ImagePullSecrets) > 0 {
		key = fmt.Sprint(ref, " ", u.Namespace, " ", r.pod.Spec.ImagePullSecrets)
	}
	for _, k := range []string{key, "at " + registry} {
		if a, ok := asked[k]; ok {
			return a, nil
		}
	}
	clients, err := l.Clients()
	if err != nil {
		return answer{}, err
	}
	secrets, err := pullSecrets(ctx, clients.Typed, r.pod)
	if err != nil {
		return answer{}, err
	}
	var a answer
	a.name, a.err = l.Resolve(ctx, ref, secrets)
	if asked[key] = a; errors.Is(a.err, runtime.ErrUnreachable) {
		asked["at "+registry] = a
	}
	return a, nil
}

// learn notes the outcome of a check. The answer is zero if the registry was not asked.
func (e *entry) learn(ids []string, a answer, known catalog) {
	changed := !slices.Equal(e.Running, ids)
	e.Running, e.Failure = ids, ""
	if common := known.common(ids); common != "" && known.pulled(ids) {
		e.Current = common
	}
	switch {
	case a.err != nil:
		// The text of the error would differ each time, and be written each time.
		e.Failure = "its registry refuses to resolve the tag"
		if errors.Is(a.err, runtime.ErrUnreachable) {
			e.Failure = "its registry cannot be reached"
		}
		if changed { // what runs now may be newer still
			e.Newer = ""
		}
	case slices.ContainsFunc(ids, known.loaded):
		e.Newer, e.Failure = "", "its image was loaded by hand or from a bundle, so no registry is asked"
	case a.name != "" && !known.unchanged(ids, a.name):
		e.Newer = digestOf(a.name)
	default:
		e.Newer = ""
	}
}
