package translate

import (
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// mostClaiming bounds the replicas of a service that get claims, so that a mistyped scale does not make millions.
const mostClaiming = 100

// claimForEach gives each replica a claim of its own for an anonymous volume. first is the name of that of replica 1.
func (m *mounting) claimForEach(u user, inPod, first string) {
	p := u.pod
	if key := p.needsTwoMachines(); key != "" {
		m.warn(key, "an update starts new replicas on other peers than the old ones, so they lose what is in %s: "+
			"remove this key to keep that", u.mount.Target)
		return
	}
	if p.replicas > mostClaiming {
		m.warn(u.mount.key, "only %d replicas keep %s when they are recreated", mostClaiming, u.mount.Target)
	}
	p.list(replica.ClaimsAnnotation, inPod+"="+first)
	m.addAnonymousClaim(u, first)
	for n := 2; n <= min(int(p.replicas), mostClaiming); n++ {
		if claim := m.addAnonymousClaim(u, replica.ClaimName(first, n)); claim != nil {
			claim.Annotations[replica.NumberAnnotation] = strconv.Itoa(n)
		}
	}
}

// addAnonymousClaim is addClaim for an anonymous volume.
func (m *mounting) addAnonymousClaim(u user, name string) *v1.PersistentVolumeClaim {
	claim := m.addClaim(u.mount.key, name, alias.Anonymous, u.mount.owner.Name+":"+u.mount.Target, u.mount.wishes)
	if claim != nil {
		if claim.Labels[compose.ServiceLabel] = u.mount.owner.pod.name; u.mount.Volume != nil {
			keepLabels(claim, u.mount.Volume.Labels)
		}
	}
	return claim
}

// needsTwoMachines returns the key by which a replica and its successor may have to run at once on two peers, or "".
func (p *pod) needsTwoMachines() string {
	for _, s := range p.services {
		switch d := s.deployment(); {
		case s.extension.Update != "":
			return s.key(strategyKey)
		case d.UpdateConfig != nil && d.UpdateConfig.Order == "start-first" && d.Placement.MaxReplicas > 0:
			return s.key(updateKey + ".order")
		}
	}
	return ""
}

// isScaled tells whether the template is for one replica, and there are more.
func (p *pod) isScaled() bool {
	_, scaled := p.annotations[replica.FirstAnnotation]
	return scaled
}

func (p *pod) isForFirst(volume string) bool { return p.lists(replica.FirstAnnotation, volume) }

// freeReplicas leaves the claims that only keep a group together to the first replica, if the others share no data.
func (p *pod) freeReplicas() {
	var joining []string
	for _, v := range p.template.Spec.Volumes {
		mounted := slices.ContainsFunc(p.services, func(s *service) bool {
			return slices.ContainsFunc(s.container.VolumeMounts, func(vm v1.VolumeMount) bool { return vm.Name == v.Name })
		})
		switch {
		case !p.isScaled() || claimref.Named(&v) == "" || p.isForFirst(v.Name):
		case mounted:
			return
		default:
			joining = append(joining, v.Name)
		}
	}
	for _, volume := range joining {
		p.list(replica.FirstAnnotation, volume)
	}
}

// list adds a word to an annotation of the workload, unless that lists it.
func (p *pod) list(annotation, word string) {
	if !p.lists(annotation, word) {
		p.annotations[annotation] = strings.TrimSpace(p.annotations[annotation] + " " + word)
	}
}

func (p *pod) lists(annotation, word string) bool {
	return slices.Contains(strings.Fields(p.annotations[annotation]), word)
}
