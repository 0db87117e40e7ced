package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

// ConsolePeer is a peer that serves the console.
type ConsolePeer struct {
	Name        string
	Addresses   []netip.AddrPort // of its peer port, one for each IP family
	Self, Alive bool
	// OtherVersion says that it runs another version than this peer.
	OtherVersion bool
	// Faulty says that it has found a fault of its own, and so may lack the cluster's state.
	Faulty bool
}

// SessionInfo answers GET of [SessionPath]: what a page has to know of whoever asks.
type SessionInfo struct {
	User   string   `json:"user"`
	Groups []string `json:"groups"`
	// Admin is [Server.IsAdmin], which the administrators' routes under /rookery/v1 require.
	Admin bool `json:"admin"`
	// Kind is what was shown: "session", "link", or "other" for a certificate or another token, which DELETE cannot end.
	Kind string `json:"kind"`
	// Expires is absent for the tokens of service accounts and of the OIDC issuer, which have it in themselves.
	Expires time.Time `json:"expires,omitzero"`
	// Everywhere says that the user may list the pods of all namespaces at once.
	Everywhere bool `json:"everywhere"`
	// Namespaces are all if the user may list them, else those in which a RoleBinding names the user or a group of
	// theirs. They are sorted.
	Namespaces []string `json:"namespaces"`
	// Peer is the one that answers, and Peers are the others.
	Peer  string        `json:"peer"`
	Peers []SessionPeer `json:"peers"`
	// Site is the URL of the console at the site's address; empty: it has none.
	Site string `json:"site,omitempty"`
	// NoLeader says that this peer knows none: for the moment of an election, or because it has no quorum.
	NoLeader bool `json:"noLeader,omitempty"`
	// NoUsers tells an administrator that there is neither a local user nor an OIDC issuer.
	NoUsers bool `json:"noUsers,omitempty"`
}

// SessionPeer is another peer at which a browser can go on.
type SessionPeer struct {
	Name  string `json:"name"`
	URL   string `json:"url"` // of its console
	Alive bool   `json:"alive"`
}

// describeSession reads this peer's own state, so it answers without quorum too.
func (s *Server) describeSession(r *http.Request, u user.Info) (SessionInfo, error) {
	info := SessionInfo{
		User: u.GetName(), Groups: u.GetGroups(), Admin: s.IsAdmin(r.Context(), u),
		Kind: "other", Expires: latest(u, r.TLS), Everywhere: s.mayList(r.Context(), u, "pods"), Peers: []SessionPeer{},
		NoLeader: s.cfg.Leader != nil && s.cfg.Leader() == "",
	}
	if shown, ok := authentication.SessionOf(u); ok {
		info.Kind, info.Expires = shown.Use, shown.Expires
	}
	for _, p := range s.consolePeers() {
		switch {
		case p.Self:
			info.Peer = p.Name
		case len(p.Addresses) > 0:
			at := url.URL{Scheme: "https", Host: addressFor(r.RemoteAddr, p.Addresses).String(), Path: s.cfg.ConsolePath}
			info.Peers = append(info.Peers, SessionPeer{Name: p.Name, URL: at.String(), Alive: p.Alive})
		}
	}
	if s.cfg.SiteAddresses != nil {
		if site := s.cfg.SiteAddresses(); len(site) > 0 {
			info.Site = (&url.URL{Scheme: "https", Host: addressFor(r.RemoteAddr, site).String(), Path: s.cfg.ConsolePath}).String()
		}
	}
	if info.Admin && s.issuer == nil {
		all, err := s.users.List()
		info.NoUsers = err == nil && len(all) == 0 // the page of users shows the error
	}
	var err error
	info.Namespaces, err = s.namespacesOf(r.Context(), u)
	return info, err
}

func (s *Server) consolePeers() []ConsolePeer {
	if s.cfg.ConsolePeers == nil {
		return nil
	}
	return s.cfg.ConsolePeers()
}

// addressFor prefers the IP family by which a client has come.
func addressFor(client string, addresses []netip.AddrPort) netip.AddrPort {
	if from, err := netip.ParseAddrPort(client); err == nil {
		for _, a := range addresses {
			if a.Addr().Is4() == from.Addr().Unmap().Is4() {
				return a
			}
		}
	}
	return addresses[0]
}

// mayList tells whether a user may list a resource of the core group in the whole cluster.
func (s *Server) mayList(ctx context.Context, u user.Info, resource string) bool {
	return s.allows(ctx, authorizer.AttributesRecord{
		User: u, Verb: "list", APIVersion: "v1", Resource: resource, ResourceRequest: true,
	})
}

// PodNamespaces are the namespaces in which a user may list pods, sorted.
func (s *Server) PodNamespaces(ctx context.Context, u user.Info) ([]string, error) {
	names, err := s.namespacesOf(ctx, u)
	return slices.DeleteFunc(names, func(namespace string) bool {
		return !s.allows(ctx, authorizer.AttributesRecord{
			User: u, Verb: "list", APIVersion: "v1", Resource: "pods", Namespace: namespace, ResourceRequest: true,
		})
	}), err
}

func (s *Server) namespacesOf(ctx context.Context, u user.Info) ([]string, error) {
	names := []string{}
	if s.mayList(ctx, u, "namespaces") {
		all, err := s.factory.Core().V1().Namespaces().Lister().List(labels.Everything())
		if err != nil {
			return nil, fmt.Errorf("list namespaces: %w", err)
		}
		for _, namespace := range all {
			names = append(names, namespace.Name)
		}
	} else {
		bindings, err := s.factory.Rbac().V1().RoleBindings().Lister().List(labels.Everything())
		if err != nil {
			return nil, fmt.Errorf("list role bindings: %w", err)
		}
		for _, b := range bindings {
			if binds(b, u) {
				names = append(names, b.Namespace)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// binds tells whether a binding applies to a user, by the rules of RBAC.
func binds(b *rbacv1.RoleBinding, u user.Info) bool {
	return slices.ContainsFunc(b.Subjects, func(subject rbacv1.Subject) bool {
		switch subject.Kind {
		case rbacv1.UserKind:
			return subject.Name == u.GetName()
		case rbacv1.GroupKind:
			return slices.Contains(u.GetGroups(), subject.Name)
		case rbacv1.ServiceAccountKind:
			return serviceaccount.MatchesUsername(cmp.Or(subject.Namespace, b.Namespace), subject.Name, u.GetName())
		}
		return false
	})
}
