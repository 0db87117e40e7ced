// Package caller lets a route under /rookery/v1 act with the rights of the user who has sent the request, and gives
// such routes one form of bodies and errors. Package peer/routes/access has authenticated the user.
package caller

import (
	"fmt"
	"net/http"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	authorizationclient "k8s.io/client-go/kubernetes/typed/authorization/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/reply"
)

// API is the Kubernetes API of this process.
type API interface {
	UserConfig(user.Info) *rest.Config
}

// Caller makes clients that are the senders of requests. It is safe for concurrent use.
type Caller struct{ api API }

// New returns a Caller whose clients ask api.
func New(api API) *Caller { return &Caller{api} }

// User is who has sent r: the anonymous user, who may do nothing, if r has not passed the guard.
func User(r *http.Request) user.Info {
	if u, ok := request.UserFrom(r.Context()); ok {
		return u
	}
	return &user.DefaultInfo{Name: user.Anonymous, Groups: []string{user.AllUnauthenticated}}
}

// Config is that of an in-process client that is the sender of r. It still works when the request has ended.
func (c *Caller) Config(r *http.Request) *rest.Config { return c.api.UserConfig(User(r)) }

// Allowed is nil if the sender of r has a right, and otherwise an error with status 403 that names the right.
func (c *Caller) Allowed(r *http.Request, right authorizationv1.ResourceAttributes) error {
	client, err := authorizationclient.NewForConfig(c.Config(r))
	if err != nil {
		return fmt.Errorf("check rights: %w", err)
	}
	review := &authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &right
	if review, err = client.SelfSubjectAccessReviews().Create(r.Context(), review, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("check rights: %w", err)
	}
	if !review.Status.Allowed {
		return reply.Errorf(http.StatusForbidden, "%s may not %s: ask an administrator for a role that allows it",
			User(r).GetName(), describe(right))
	}
	return nil
}

// describe words a right as `kubectl auth can-i` takes it.
func describe(right authorizationv1.ResourceAttributes) string {
	text := right.Verb + " " + right.Resource
	if right.Group != "" {
		text += "." + right.Group
	}
	if right.Subresource != "" {
		text += "/" + right.Subresource
	}
	if right.Name != "" {
		text += " " + right.Name
	}
	if right.Namespace != "" {
		text += " in the namespace " + right.Namespace
	}
	return text
}
