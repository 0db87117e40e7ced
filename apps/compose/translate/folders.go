package translate

import (
	"errors"
	"io/fs"
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/hostpath"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/volume"
)

// OfMachine tells the absolute paths that mean whichever machine a service runs on.
func OfMachine(source string) bool { return hostpath.OfEveryMachine(source) || engineSocket(source) }

// IsOfPath tells the claim of a bind mount from all others, also from a copy of it that was restored beside it.
func IsOfPath(claim *v1.PersistentVolumeClaim) bool {
	return claim.Name == treeClaim(claim.Labels[alias.KindLabel], claim.Annotations[alias.SourceAnnotation])
}

// folderOf is what was decided about a mount's source; zero: nothing.
func (t *translation) folderOf(u user) compose.Folder {
	return t.site.Folders.Sources[binds.Key(t.project, u.mount.ServiceVolumeConfig)]
}

// mountFolder mounts a live folder's claim.
func (m *mounting) mountFolder(u user, f compose.Folder, all []user) {
	kind, sub := alias.Directory, f.Sub
	if f.File {
		kind, sub = alias.File, compose.ClaimedFile
	}
	tr := &tree{kind: kind, relative: f.Top, source: f.Path, claim: treeClaim(kind, f.Top)}
	tr.users = slices.DeleteFunc(slices.Clone(all), func(other user) bool { return m.folderOf(other).Top != f.Top })
	m.attachClaim(u, "claim-"+tr.claim, tr.claim, sub)
	key, wishes := u.mount.key, m.wishesOf(tr)
	if wishes.Local {
		wishes.Local = false
		m.warn(key, "%s is in a volume already: x-rookery.local counts after `down`, and only on its outermost mount", shown(f.Top))
	}
	claim, exists := m.addClaim(key, tr.claim, kind, f.Top, wishes), m.site.Claims[tr.claim] != nil
	switch {
	case claim == nil:
	case m.site.Folders.Here:
		claim.Annotations[volume.ImportAnnotation] = volume.ImportFirst
		m.plan.Fills = append(m.plan.Fills, compose.Fill{
			Claim: tr.claim, Source: f.Path, Path: key, Live: true, File: f.File, ReadOnly: f.File && tr.readOnly(),
		})
		if f.File && !tr.readOnly() {
			m.warnOfWAL(key, tr)
		} else if !f.File && !exists {
			if _, err := m.stat(f.Path); errors.Is(err, fs.ErrNotExist) {
				m.note(key, "%s does not exist, and is created as a directory", shown(f.Top))
			}
			m.note(key, "%s is replicated: its volume is mounted on it until `down`. A backup that stays on one file system "+
				"has to name it", shown(f.Top))
		}
	case !exists:
		m.refuse(key, "%s has no volume yet: run `up` as root on %s, which has its files", shown(f.Top), m.site.Folders.Peer)
	}
}

// mountStaying mounts a source that is not replicated.
func (m *mounting) mountStaying(u user, f compose.Folder) {
	u.pod.staying = append(u.pod.staying, binds.Key(m.project, u.mount.ServiceVolumeConfig))
	if u.relative() == "" {
		if f.Overlaps && u.mount.ReadOnly { // a writer has a home
			u.pod.restrict([]string{m.site.Folders.Peer}, u.mount.key)
		}
		m.mountHostPath(u, u.mount.Source)
		return
	}
	source := &v1.HostPathVolumeSource{Path: f.Path}
	if !f.File {
		source.Type = new(v1.HostPathDirectory) // its disk may be mounted late
	}
	u.pod.restrict([]string{m.site.Folders.Peer}, u.mount.key)
	vm := u.attach(suffixed(plainLabel("host-"+f.Path), hashOf(f.Path)), v1.VolumeSource{HostPath: source}, "")
	if bind := u.mount.Bind; bind != nil {
		m.bindOptions(u, vm, bind)
	}
}
