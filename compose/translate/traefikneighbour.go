package translate

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/compose"
)

// leftToNeighbour tells whether the Traefik of another project serves the labels: it shares a network with a service
// that has some, and its socket shows all projects. It warns if only that grant is missing.
func (t *translation) leftToNeighbour() bool {
	var key, project, ungranted string
	for _, proxy := range t.site.Neighbours {
		if !slices.ContainsFunc(proxy.Spec.Containers, func(c v1.Container) bool { return isTraefikImage(c.Image) }) {
			continue
		}
		shared := func(n network) bool { _, on := proxy.Labels[n.label()]; return on && n.shareable() }
		for _, s := range t.services() {
			if !hasTraefikLabels(s) ||
				!slices.ContainsFunc(t.networksOf(s.pod.services[0].ServiceConfig), shared) {
				continue
			}
			for _, account := range socketAccounts(proxy, t.site.Neighbours) {
				if slices.Contains(t.site.Granted, account) {
					t.note(s.key("labels"), "the Traefik of project %s serves this project's traefik.* labels, so they "+
						"give no Ingresses", proxy.Namespace)
					return true
				}
				key, project, ungranted = s.key("labels"), proxy.Namespace, account
			}
		}
	}
	if ungranted != "" {
		t.warn(key, "the Traefik of project %s does not see these labels, so they give Ingresses. %s. Then run `up` "+
			"again here, and Traefik can keep its ports", project, grantAdvice(ungranted))
	}
	return false
}

// socketAccounts are those that a pod may read docker.sock as: its own, or else those of its project's socket proxies.
func socketAccounts(of v1.PodTemplateSpec, all []v1.PodTemplateSpec) (accounts []string) {
	if strings.HasPrefix(of.Spec.ServiceAccountName, compose.SocketAccountPrefix) {
		all = []v1.PodTemplateSpec{of}
	}
	for _, p := range all {
		if p.Namespace == of.Namespace && strings.HasPrefix(p.Spec.ServiceAccountName, compose.SocketAccountPrefix) {
			accounts = append(accounts, p.Namespace+":"+p.Spec.ServiceAccountName)
		}
	}
	return accounts
}

// hasTraefikLabels leaves out deploy.labels, which docker.sock does not show.
func hasTraefikLabels(s *service) bool {
	for label := range s.Labels {
		if strings.HasPrefix(strings.ToLower(label), "traefik.") {
			return s.Labels["traefik.enable"] != "false"
		}
	}
	return false
}
