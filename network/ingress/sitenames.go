package ingress

import (
	"log/slog"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// siteReader reads the site's own names, and which namespaces were given to users. It is for one goroutine.
type siteReader struct {
	informers informers.SharedInformerFactory
	names     func() ([]string, error) // nil: the site has none, and nothing is read
	logger    *slog.Logger

	last []string // the names, as they were last read
}

// watch adds the handlers that call changed when roles change, or a peer comes or goes.
func (r *siteReader) watch(handlers follow.Handlers, changed func()) {
	if r.names == nil {
		return
	}
	rbac, kick := r.informers.Rbac().V1(), func(any) { changed() }
	for _, informer := range []cache.SharedIndexInformer{
		rbac.Roles().Informer(), rbac.ClusterRoles().Informer(), rbac.RoleBindings().Informer(),
		rbac.ClusterRoleBindings().Informer(),
	} {
		handlers[informer] = follow.Each(kick)
	}
	handlers[r.informers.Core().V1().Nodes().Informer()] = cache.ResourceEventHandlerFuncs{AddFunc: kick, DeleteFunc: kick}
}

// read returns the site as it is now. If the names cannot be read, it has the last ones: Ingresses are served on.
func (r *siteReader) read() hosts.Site {
	if r.names == nil {
		return hosts.Site{}
	}
	if names, err := r.names(); err != nil {
		r.logger.Warn("the site's own host names cannot be read, so the last known ones are reserved", "err", err)
	} else {
		r.last = names
	}
	site, roles := hosts.Site{Names: r.last}, confinement.ReadRBAC(r.informers.Rbac().V1())
	namespaces, _ := r.informers.Core().V1().Namespaces().Lister().List(labels.Everything()) // a cache cannot fail
	for _, namespace := range namespaces {
		if roles.Delegated(namespace) {
			site.Delegated = append(site.Delegated, namespace.Name)
		}
	}
	return site
}

// barredAt returns the namespaces whose rules do not count for a host, because it is the site's. The ports that all
// share have no other addresses than the site's. A Gateway's own address is its users' to serve.
func (t *table) barredAt(host string) map[string]bool { return t.holders.Barred(host, !t.behindDoor) }

// onlyBarred tells whether a host is the site's, and no rule that counts for it names it or a wildcard above it.
func (t *table) onlyBarred(host string) bool {
	barred := t.barredAt(host)
	if barred == nil {
		return false
	}
	for s := range t.of(host) {
		if s == t.any {
			break
		}
		if s.fallback != nil && !barred[s.fallback.claim.Namespace] || s.stream != nil && !barred[s.stream.claim.Namespace] {
			return false
		}
		for _, r := range s.routes {
			if !barred[r.claim.Namespace] {
				return false
			}
		}
	}
	return true
}
