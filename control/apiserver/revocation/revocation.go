// Package revocation ends open requests whose rights are taken away. It notes what RBAC allows under a request's
// context, whichever handler asks, and asks the same again when a role or a binding changes. Package apiserver says
// which requests are tracked, and how each is ended.
package revocation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/tools/cache"
)

// ErrRevoked is why a request ends that RBAC no longer allows.
var ErrRevoked = errors.New("a role that this request needs was revoked: ask an administrator for it")

// Tracker is an authorizer that remembers its decisions for open requests. It is safe for concurrent use.
type Tracker struct {
	authorizer.Authorizer
	subscribe func() error // at the first request, so that an idle peer has no handlers

	mu   sync.Mutex
	open map[*Request]map[right]authorizer.Attributes
}

// right tells the decisions of one request apart.
type right struct{ user, verb, group, resource, subresource, namespace, name, path string }

// New tracks the decisions of rbac, which reads the caches of these informers.
func New(rbac authorizer.Authorizer, informers ...cache.SharedIndexInformer) *Tracker {
	t := &Tracker{Authorizer: rbac, open: map[*Request]map[right]authorizer.Attributes{}}
	t.subscribe = sync.OnceValue(func() error {
		for _, informer := range informers {
			if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{ // a new object takes no right away
				UpdateFunc: func(_, _ any) { t.review() }, DeleteFunc: func(any) { t.review() },
			}); err != nil {
				return fmt.Errorf("follow roles: %w", err)
			}
		}
		return nil
	})
	return t
}

// Request is an open one.
type Request struct {
	// Life ends when the request has to, with the reason as its cause. It is independent of the request's context.
	Life context.Context
	End  context.CancelCauseFunc
}

type requestKey struct{}

// From is the request that ctx belongs to; nil if it is not tracked.
func From(ctx context.Context) *Request {
	r, _ := ctx.Value(requestKey{}).(*Request)
	return r
}

// Track returns the context under which a request is to be authorized. The caller ends the request.
func (t *Tracker) Track(ctx context.Context) (context.Context, *Request, error) {
	if err := t.subscribe(); err != nil {
		return nil, nil, err
	}
	r := &Request{}
	r.Life, r.End = context.WithCancelCause(context.Background())
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open[r] = map[right]authorizer.Attributes{}
	context.AfterFunc(r.Life, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.open, r)
	})
	return context.WithValue(ctx, requestKey{}, r), r, nil
}

// Authorize implements [authorizer.Authorizer].
func (t *Tracker) Authorize(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	decision, reason, err := t.Authorizer.Authorize(ctx, a)
	r := From(ctx)
	if r == nil || decision != authorizer.DecisionAllow {
		return decision, reason, err
	}
	t.mu.Lock()
	if rights := t.open[r]; rights != nil {
		rights[right{
			a.GetUser().GetName(), a.GetVerb(), a.GetAPIGroup(), a.GetResource(), a.GetSubresource(), a.GetNamespace(),
			a.GetName(), a.GetPath(),
		}] = a
	}
	t.mu.Unlock()
	return t.Authorizer.Authorize(ctx, a) // a review since the first answer has missed this right
}

// review ends the requests that have lost a right.
func (t *Tracker) review() {
	used := map[*Request][]authorizer.Attributes{}
	t.mu.Lock()
	for r, rights := range t.open {
		used[r] = slices.Collect(maps.Values(rights))
	}
	t.mu.Unlock()
	for r, rights := range used {
		for _, a := range rights {
			// RBAC's error, a binding to a role that does not exist, means no.
			if decision, _, _ := t.Authorizer.Authorize(r.Life, a); decision != authorizer.DecisionAllow {
				r.End(ErrRevoked)
			}
		}
	}
}
