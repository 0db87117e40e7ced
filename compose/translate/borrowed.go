package translate

import (
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/internal/claimref"
)

// mountBorrowed mounts the claim of another project's live folder.
func (m *mounting) mountBorrowed(u user, f compose.Folder) {
	m.attachClaim(u, "claim-"+f.Borrowed, f.Borrowed, f.Sub)
	if u.mount.wishes != (claimExtension{}) {
		m.warn(u.mount.key, "x-rookery of the mount at %s has no effect: its volume is the claim %s", u.mount.Target, f.Borrowed)
	}
}

// unborrowPinned has the pods that cannot follow another project use its folder as any program on that machine does.
// With its claim they would pin that project too.
func (t *translation) unborrowPinned() {
	paths := map[string]string{}
	for _, f := range t.site.Folders.Sources {
		paths[f.Borrowed] = f.Path
	}
	for _, group := range t.volumeGroups() {
		if t.areFree(group) && !slices.ContainsFunc(t.claimsOf(group), isUnreplicated) {
			continue
		}
		for _, p := range group {
			for i, v := range p.template.Spec.Volumes {
				if claim := claimref.Borrowed(&v); claim != "" {
					source := &v1.HostPathVolumeSource{Path: paths[claim], Type: new(v1.HostPathDirectory)}
					p.template.Spec.Volumes[i].VolumeSource = v1.VolumeSource{HostPath: source}
					p.restrict([]string{t.site.Folders.Peer}, p.services[0].key("volumes"))
				}
			}
		}
	}
}

// joinLenders has all pods of a group name the claims that one of them borrows. Otherwise the first to start could take
// the group to another peer than the lender's.
func (t *translation) joinLenders() {
	for _, group := range t.volumeGroups() {
		var borrowed []string
		for _, p := range group {
			for _, v := range p.template.Spec.Volumes {
				if claim := claimref.Borrowed(&v); claim != "" {
					borrowed = append(borrowed, claim)
				}
			}
		}
		slices.Sort(borrowed)
		for _, p := range group {
			for _, claim := range borrowed {
				p.addVolume(stableLabel("claim-"+claim), claimref.Source(claim))
			}
		}
	}
}
