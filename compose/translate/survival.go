package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// joinProject has a project's volumes fail over to one moment: all pods that write to a replicated one name a common
// claim, which makes them one group. Pods that cannot run everywhere are left out, or they would pin the others.
func (t *translation) joinProject() {
	var joining [][]*pod
	var claims []*v1.PersistentVolumeClaim
	for _, group := range t.volumeGroups() {
		own := t.claimsOf(group)
		if slices.ContainsFunc(group, t.writesClaim) && !slices.ContainsFunc(group, t.isPlaced) && !slices.ContainsFunc(own, isUnreplicated) {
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
			p.addVolume(stableLabel("claim-"+common), claimSource(common))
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
	return ptr.Deref(claim.Spec.StorageClassName, "") != volume.KindReplicated
}

func (t *translation) isPlaced(p *pod) bool {
	return len(p.rules) > 0 || p.peers != nil && len(p.peers) < max(len(t.site.Peers), 2)
}

func (t *translation) writesClaim(p *pod) bool {
	for _, v := range p.template.Spec.Volumes {
		for _, s := range p.services {
			writes := func(vm v1.VolumeMount) bool { return vm.Name == v.Name && !vm.ReadOnly }
			if v.PersistentVolumeClaim != nil && slices.ContainsFunc(s.container.VolumeMounts, writes) {
				return true
			}
		}
	}
	return false
}

// findTies says what keeps services on one machine. It needs their pins.
func (t *translation) findTies() {
	for _, p := range t.pods {
		var ties []string
		for _, claim := range t.claimsOf([]*pod{p}) {
			if ptr.Deref(claim.Spec.StorageClassName, "") == volume.KindLocal {
				ties = append(ties, fmt.Sprintf("the volume %s is of the class local", claim.Name))
			}
		}
		for _, pin := range p.pins {
			switch ofMount := strings.HasSuffix(pin.path, ".volumes"); {
			case len(p.peers) != 1 || len(pin.peers) == len(t.site.Peers):
			case ofMount && len(p.ties) > 0:
				ties = append(ties, p.ties...)
			case ofMount && t.site.Folders.Mode != compose.LiveFolders:
				ties = append(ties, fmt.Sprintf("%s has a path of %s (`up --folders=live` there replicates it)", pin.path, listed(pin.peers)))
			default:
				ties = append(ties, fmt.Sprintf("%s allows only %s", pin.path, listed(pin.peers)))
			}
		}
		if p.kind == kindDeployment {
			t.plan.Ties = append(t.plan.Ties, ties...)
		}
	}
	slices.Sort(t.plan.Ties)
	t.plan.Ties = slices.Compact(t.plan.Ties)
}
