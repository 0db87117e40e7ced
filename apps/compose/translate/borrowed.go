package translate

import (
	"slices"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// mountBorrowed mounts the claim of another project's live folder.
func (m *mounting) mountBorrowed(u user, f compose.Folder) {
	if f.File {
		f.Sub = compose.ClaimedFile
	}
	m.attachClaim(u, "claim-"+f.Borrowed, f.Borrowed, f.Sub)
	if u.mount.wishes != (claimExtension{}) {
		m.warn(u.mount.key, "x-rookery of the mount at %s has no effect: its volume is the claim %s", u.mount.Target, f.Borrowed)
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
