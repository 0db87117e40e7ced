package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// joinProject has a project's volumes fail over to one moment: all pods that write to a replicated one name a common
// claim, which makes them one group. Pods that cannot run everywhere are left out, or they would pin the others.
func (t *translation) joinProject() {
	var joining [][]*pod
	var claims []*v1.PersistentVolumeClaim
	for _, group := range t.volumeGroups() {
		own := t.claimsOf(group)
		if slices.ContainsFunc(group, t.writesClaim) && !slices.ContainsFunc(own, isUnreplicated) &&
			t.areFree(append(slices.Concat(joining...), group...)) {
			joining, claims = append(joining, group), append(claims, own...)
		}
	}
	if claims = slices.DeleteFunc(claims, func(c *v1.PersistentVolumeClaim) bool { return !isLasting(c) }); len(joining) < 2 || len(claims) == 0 {
		return
	}
	common := slices.MinFunc(claims, func(a, b *v1.PersistentVolumeClaim) int { return cmp.Compare(a.Name, b.Name) }).Name
	if slices.ContainsFunc(claims, func(c *v1.PersistentVolumeClaim) bool { return c.Name == t.site.Folders.Common }) {
		common = t.site.Folders.Common // another one would replace all pods
	}
	t.plan.Common = common
	for _, p := range slices.Concat(joining...) {
		if !slices.Contains(t.exclusiveClaims(p), common) {
			p.addVolume(stableLabel("claim-"+common), claimref.Source(common))
		}
	}
}

// claimsOf returns the exclusive claims of pods, as they are planned or else as they exist.
func (t *translation) claimsOf(pods []*pod) (all []*v1.PersistentVolumeClaim) {
	known := map[string]*v1.PersistentVolumeClaim{}
	maps.Copy(known, t.site.Claims)
	for _, object := range t.plan.Objects {
		if claim, is := object.(*v1.PersistentVolumeClaim); is {
			known[claim.Name] = claim
		}
	}
	for _, p := range pods {
		for _, name := range t.exclusiveClaims(p) {
			if known[name] != nil {
				all = append(all, known[name])
			}
		}
	}
	return all
}

func isUnreplicated(claim *v1.PersistentVolumeClaim) bool {
	return volume.BuiltInKind(claim) != volume.KindReplicated
}

// areFree tells whether pods can fail over together, and nothing but the architectures of their images places them.
func (t *translation) areFree(pods []*pod) bool {
	var rules []nodeRule
	for _, p := range pods {
		if rules = append(rules, p.rules...); p.peers != nil && len(p.peers) < max(len(t.site.Peers), 2) {
			return false
		}
	}
	return len(t.allowedTogether(pods)) >= min(len(t.site.Peers), 2) && !slices.ContainsFunc(rules, func(r nodeRule) bool {
		return r.label != v1.LabelArchStable || slices.ContainsFunc(rules, r.contradicts)
	})
}

func (t *translation) allowedTogether(pods []*pod) []string {
	return homing{t, [][]*pod{pods}}.allowed(pods[0])
}

func (t *translation) writesClaim(p *pod) bool {
	for _, v := range p.template.Spec.Volumes {
		for _, s := range p.services {
			writes := func(vm v1.VolumeMount) bool { return vm.Name == v.Name && !vm.ReadOnly }
			if claimref.Named(&v) != "" && slices.ContainsFunc(s.container.VolumeMounts, writes) {
				return true
			}
		}
	}
	return false
}

// findTies says what keeps services on one machine. It needs their pins.
func (t *translation) findTies() {
	subjects := map[string][]string{} // by what is said of them
	for _, p := range t.pods {
		tie := func(subject, format string, args ...any) {
			if what := fmt.Sprintf(format, args...); p.kind == kindDeployment && !slices.Contains(subjects[what], subject) {
				subjects[what] = append(subjects[what], subject)
			}
		}
		for _, claim := range t.claimsOf([]*pod{p}) {
			if ptr.Deref(claim.Spec.StorageClassName, "") == volume.KindLocal {
				tie(claim.Name, "of the class local")
			}
		}
		for _, rule := range p.rules {
			if peers := t.allowedTogether([]*pod{{rules: []nodeRule{rule}}}); len(peers) == 1 && len(t.site.Peers) > 1 {
				tie(rule.path, "only %s has %s", peers[0], rule)
			}
		}
		for _, pin := range p.pins {
			switch ofMount := strings.HasSuffix(pin.path, ".volumes") || strings.HasPrefix(pin.path, "volumes."); {
			case len(p.peers) != 1 || len(pin.peers) == len(t.site.Peers):
			case ofMount && len(p.staying) > 0:
				for _, source := range p.staying {
					tie(shown(source), "%s", t.site.Folders.Sources[source].Stays)
				}
			case ofMount && t.site.Folders.Mode != compose.LiveFolders:
				tie(pin.path, "a path of %s: `down` and `up --folders=live` there would replicate it", listed(pin.peers))
			default:
				tie(pin.path, "only on %s", listed(pin.peers))
			}
		}
	}
	for what, all := range subjects {
		t.plan.Ties = append(t.plan.Ties, fmt.Sprintf("%s (%s)", listed(all), what))
	}
	slices.Sort(t.plan.Ties)
}
