package translate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
)

// isGuest tells whether a service that uses another's network has a pod of its own, so that an edit leaves the other alone.
func (t *translation) isGuest(s types.ServiceConfig) bool {
	target, _ := t.sharedWith(s.NetworkMode)
	if target == "" || !t.site.Guests[s.Name] || t.needsOwnersPod(s) {
		return false
	}
	for _, other := range t.project.Services {
		for _, mode := range []string{other.NetworkMode, other.Pid, other.Ipc} {
			if name, _ := t.sharedWith(mode); name == s.Name {
				return false
			}
		}
	}
	// No guest is on the way to the owner, since each of those is shared with.
	owner := t.project.Services[t.podOwner(target)]
	mode := cmp.Or(owner.Deploy, &types.DeployConfig{}).Mode
	on := t.networksOf(owner)
	return owner.GetScale() <= 1 && mode != modeGlobal && len(on) > 0 && on[0].name != hostNetwork
}

// needsOwnersPod tells whether a service shares more than the network, or has keys that change it. Docker refuses most of these.
func (t *translation) needsOwnersPod(s types.ServiceConfig) bool {
	_, sharesPID := t.sharedWith(s.Pid)
	_, sharesIPC := t.sharedWith(s.Ipc)
	ofNetwork := func(name string) bool { return strings.HasPrefix(strings.TrimSpace(name), "net") }
	lists := len(s.Ports) + len(s.DNS) + len(s.DNSSearch) + len(s.DNSOpts) + len(s.ExtraHosts) + len(s.Links) + len(s.ExternalLinks)
	return sharesPID || sharesIPC || lists > 0 || s.Hostname != "" || s.DomainName != "" ||
		!slices.Contains([]string{"", "runc", "crun", "nvidia"}, s.Runtime) ||
		cmp.Or(s.Deploy, &types.DeployConfig{}).Mode == modeGlobal ||
		slices.ContainsFunc(slices.Collect(maps.Keys(s.Sysctls)), ofNetwork)
}

// joinOwner has the pod of a guest join the network of the service that it names, on that one's peer.
func (t *translation) joinOwner(p *pod) {
	if !t.isGuest(p.services[0].ServiceConfig) {
		return
	}
	target, _ := t.sharedWith(p.services[0].NetworkMode)
	p.owner = t.serviceNamed(target).pod
	p.options.NetworkOf = p.owner.selector()
	beside := v1.PodAffinityTerm{TopologyKey: v1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: p.owner.selector()}}
	p.template.Spec.Affinity = &v1.Affinity{PodAffinity: &v1.PodAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: []v1.PodAffinityTerm{beside},
	}}
}

// network returns the pod that owns this one's network: itself, unless it is a guest.
func (p *pod) network() *pod { return cmp.Or(p.owner, p) }

// networkOwner is the service that names the pod's networks.
func (p *pod) networkOwner() *service { return p.network().services[0] }

// servicesIn returns those in the network of a pod: its own, and its guests.
func (t *translation) servicesIn(p *pod) []*service {
	return slices.DeleteFunc(t.services(), func(s *service) bool { return s.pod.network() != p })
}

// claimOfNetwork returns the claim that a group with guests has in common, or "". Their owner is scheduled first, and has
// to go where their volumes are. One of its own is best, and else the one that it names already: another would replace it.
func (t *translation) claimOfNetwork(group []*pod) string {
	i := slices.IndexFunc(group, func(p *pod) bool { return p.owner != nil })
	if i < 0 {
		return ""
	}
	for _, pods := range [][]*pod{{group[i].owner}, group} {
		claims := slices.DeleteFunc(t.claimsOf(pods), func(c *v1.PersistentVolumeClaim) bool { return !isLasting(c) })
		named := func(c *v1.PersistentVolumeClaim) bool {
			return slices.Contains(t.site.Mounted[group[i].owner.name], c.Name)
		}
		if slices.ContainsFunc(claims, named) {
			claims = slices.DeleteFunc(claims, func(c *v1.PersistentVolumeClaim) bool { return !named(c) })
		}
		if len(claims) > 0 {
			slices.SortFunc(claims, func(a, b *v1.PersistentVolumeClaim) int { return cmp.Compare(a.Name, b.Name) })
			// A folder has its peer before the first pod has one.
			return claims[max(slices.IndexFunc(claims, isFolder), 0)].Name
		}
	}
	return ""
}

func isFolder(claim *v1.PersistentVolumeClaim) bool {
	return isLasting(claim) && claim.Labels[alias.KindLabel] != alias.Named
}
