package apiserver

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	"k8s.io/apiserver/pkg/authorization/path"
	"k8s.io/apiserver/pkg/authorization/union"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/auth/nodeidentifier"
	"k8s.io/kubernetes/plugin/pkg/auth/authorizer/node"
	"k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac"
	"k8s.io/kubernetes/plugin/pkg/auth/authorizer/rbac/bootstrappolicy"

	"github.com/rundigitalplatform/rookery/control/apiserver/revocation"
)

// openPaths are answered to anybody, so that a balancer or a person without
// credentials can see whether this peer is well.
func openPaths() []string { return []string{"/livez", "/readyz", "/healthz", "/version"} }

// newAuthorizer says who may do what: anybody the open paths, system:masters
// everything, a peer what its pods need (graph knows which these are), all others
// what RBAC grants. It sets s.open.
func (s *Server) newAuthorizer() (authorizer.Authorizer, authorizer.RuleResolver, error) {
	open, err := path.NewAuthorizer(openPaths())
	if err != nil {
		return nil, nil, fmt.Errorf("build authorizer of open paths: %w", err)
	}
	r := s.factory.Rbac().V1()
	byRole := rbac.New(
		&rbac.RoleGetter{Lister: r.Roles().Lister()},
		&rbac.RoleBindingLister{Lister: r.RoleBindings().Lister()},
		&rbac.ClusterRoleGetter{Lister: r.ClusterRoles().Lister()},
		&rbac.ClusterRoleBindingLister{Lister: r.ClusterRoleBindings().Lister()},
	)
	s.open = revocation.New(byRole,
		r.Roles().Informer(), r.RoleBindings().Informer(), r.ClusterRoles().Informer(), r.ClusterRoleBindings().Informer())
	ofUsers, err := union.New(
		union.NamedAuthorizer{AuthorizerName: "KubeSystem", Authorizer: guardSystemNamespace(byRole, s.factory.Core().V1().Namespaces().Lister())},
		union.NamedAuthorizer{AuthorizerName: "Roles", Authorizer: s.open},
	)
	if err != nil {
		return nil, nil, fmt.Errorf("build authorizer of users: %w", err)
	}
	ofPeers := node.NewAuthorizer(s.graph, nodeidentifier.NewDefaultNodeIdentifier(), bootstrappolicy.NodeRules())
	all, err := union.New(
		union.NamedAuthorizer{AuthorizerName: "OpenPaths", Authorizer: open},
		union.NamedAuthorizer{AuthorizerName: "Masters", Authorizer: authorizerfactory.NewPrivilegedGroups(user.SystemPrivilegedGroup)},
		union.NamedAuthorizer{AuthorizerName: "Node", Authorizer: ofPeers},
		union.NamedAuthorizer{AuthorizerName: "RBAC", Authorizer: &onceRead{Authorizer: ofUsers, read: []cache.InformerSynced{
			r.Roles().Informer().HasSynced, r.RoleBindings().Informer().HasSynced, r.ClusterRoles().Informer().HasSynced, r.ClusterRoleBindings().Informer().HasSynced,
		}}},
	)
	if err != nil {
		return nil, nil, fmt.Errorf("build authorizer: %w", err)
	}
	return all, byRole, nil
}

// IsAdmin tells whether a user is an administrator: one who has both rules of the role cluster-admin in the whole
// cluster, by whichever role or group. Only a wildcard in a rule matches the wildcards that are asked for here, so a
// role that reads everything, or has every non-resource URL, is not enough.
func (s *Server) IsAdmin(ctx context.Context, u user.Info) bool {
	resources := authorizer.AttributesRecord{User: u, Verb: "*", APIGroup: "*", Resource: "*", ResourceRequest: true}
	return s.allows(ctx, resources) && s.allows(ctx, authorizer.AttributesRecord{User: u, Verb: "*", Path: "*"})
}

// allows asks this peer's own state. RBAC's error, a binding to a role that does not exist, means no.
func (s *Server) allows(ctx context.Context, a authorizer.Attributes) bool {
	decision, _, _ := s.authz.Authorize(ctx, a)
	return decision == authorizer.DecisionAllow
}

// mostWait is how long a request waits for the roles at a start. They are there after a second or two.
const mostWait = 10 * time.Second

// onceRead waits at a start until the roles have been read: before that nobody has any, and clients take "forbidden"
// for the last word.
type onceRead struct {
	authorizer.Authorizer
	read []cache.InformerSynced
	all  atomic.Bool // they have been read
}

// Authorize implements [authorizer.Authorizer].
func (o *onceRead) Authorize(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	if !o.all.Load() {
		wait, cancel := context.WithTimeout(ctx, mostWait)
		defer cancel()
		if cache.WaitForCacheSync(wait.Done(), o.read...) {
			o.all.Store(true)
		}
	}
	return o.Authorizer.Authorize(ctx, a)
}

// feed keeps the graph of which objects the pods of each peer refer to. ResourceSlices and
// PodCertificateRequests are not in it: a peer asks for those only by a field selector, which needs no graph.
func feed(graph *node.Graph, factory informers.SharedInformerFactory) {
	core := factory.Core().V1()
	node.AddGraphEventHandlers(graph, core.Nodes(), core.Pods(), core.PersistentVolumes(), factory.Storage().V1().VolumeAttachments(), nil, nil)
}
