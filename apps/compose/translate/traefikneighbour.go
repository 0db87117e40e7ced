package translate

import (
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// leftToNeighbour tells whether the Traefik of another project serves the labels: it shares a network with a service
// that has some, and its socket shows all projects. It warns if only that grant is missing. A Traefik
// behind the socket proxy of a third project gets the labels even then: it is there for nothing but other projects.
func (t *translation) leftToNeighbour() bool {
	var key, project, ungranted string
	proxied := false
	for _, proxy := range t.site.Neighbours {
		if !slices.ContainsFunc(proxy.Spec.Containers, func(c v1.Container) bool { return isTraefikImage(c.Image) }) {
			continue
		}
		shared := func(n network) bool { _, on := proxy.Labels[n.label()]; return on && n.shareable() }
		for _, s := range t.services() {
			if !hasTraefikLabels(s) ||
				!slices.ContainsFunc(t.networksOf(s.pod.networkOwner().ServiceConfig), shared) {
				continue
			}
			for _, account := range socketAccounts(proxy, t.site.Neighbours) {
				if slices.Contains(t.site.Granted, account) {
					t.note(s.key("labels"), "the Traefik of project %s serves this project's traefik.* labels, so they "+
						"give no Ingresses", proxy.Namespace)
					return true
				}
				key, project, ungranted = s.key("labels"), proxy.Namespace, account
				proxied = !strings.HasPrefix(account, project+":")
			}
		}
	}
	if proxied {
		t.warn(key, "the Traefik of project %s does not see these labels yet, so nothing serves them. %s", project,
			grantAdvice(ungranted))
	} else if ungranted != "" {
		t.warn(key, "the Traefik of project %s does not see these labels, so they give Ingresses. %s. Then run `up` "+
			"again here, and Traefik can keep its ports", project, grantAdvice(ungranted))
	}
	return proxied
}

// reachesSocket tells whether a service of this project may read docker.sock: from the project, or from another's
// proxy on one of its networks, which need not be up yet. It warns if such a proxy does not show this project.
func (t *translation) reachesSocket(s *service) bool {
	if slices.ContainsFunc(t.pods, (*pod).hasSocket) {
		return true
	}
	if !namesSocketProxy(s) {
		return false
	}
	own := v1.PodTemplateSpec{}
	own.Labels = map[string]string{}
	for _, n := range t.networksOf(s.pod.networkOwner().ServiceConfig) {
		own.Labels[n.label()] = ""
	}
	accounts := socketAccounts(own, t.site.Neighbours)
	if len(accounts) > 0 && !slices.ContainsFunc(accounts, func(a string) bool { return slices.Contains(t.site.Granted, a) }) {
		t.warn(s.key("image"), "its socket proxy shows only its own project, so Traefik finds no labels. %s",
			grantAdvice(accounts[0]))
	}
	return true
}

// socketAccounts are those that a pod may read docker.sock as: its own, or else those of the socket proxies in its
// project and on its networks.
func socketAccounts(of v1.PodTemplateSpec, all []v1.PodTemplateSpec) (accounts []string) {
	if strings.HasPrefix(of.Spec.ServiceAccountName, compose.SocketAccountPrefix) {
		all = []v1.PodTemplateSpec{of}
	}
	for _, p := range all {
		if strings.HasPrefix(p.Spec.ServiceAccountName, compose.SocketAccountPrefix) &&
			(p.Namespace == of.Namespace || shareNetwork(p, of)) {
			accounts = append(accounts, p.Namespace+":"+p.Spec.ServiceAccountName)
		}
	}
	return accounts
}

func shareNetwork(a, b v1.PodTemplateSpec) bool {
	for label := range a.Labels {
		name, isNetwork := strings.CutPrefix(label, podoptions.NetworkLabel)
		if _, both := b.Labels[label]; isNetwork && both && (network{name: name}).shareable() {
			return true
		}
	}
	return false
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
