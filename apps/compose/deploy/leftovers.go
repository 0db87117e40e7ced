package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// noteKeptClaims names the claims that `down --volumes` leaves, and `rm -r` does not reach.
func (p *Project) noteKeptClaims(live inventory, deleted func(*v1.PersistentVolumeClaim) bool) error {
	claims, err := allTyped[v1.PersistentVolumeClaim](live.of(kindClaim))
	var folders, others []*v1.PersistentVolumeClaim
	for _, claim := range claims {
		switch {
		case claim.Labels[alias.KindLabel] == "" || deleted(claim) || len(claimref.Borrowers(claim)) > 0:
		case folder.StatusOf(claim).Peer != "":
			folders = append(folders, claim)
		default:
			others = append(others, claim)
		}
	}
	p.noteClaims("the volumes of folders stay (%s), so that the next `up` copies only changes. "+
		"To free their room, and keep the folders: %s", folders)
	p.noteClaims("the data of bind mounts and of volumes that the files do not name stays (%s). To delete that too: %s", others)
	return err
}

// noteUnusedClaims names the claims that nothing mounts any more: the project's own, and those that it had under
// another name.
func (u *upgrade) noteUnusedClaims(ctx context.Context) error {
	site := u.survey.Site
	if !site.Folders.Here || u.client.DryRun {
		return nil
	}
	u.noteClaims("the volumes of former folders are no longer used (%s). To free their room, and keep the folders: %s",
		filter(formerFolders(site), func(c *v1.PersistentVolumeClaim) bool { return !u.planned[key{kindClaim, c.Name}] }))
	if u.before.objects[key{kindConfigMap, recordName}] != nil {
		return nil
	}
	others, err := u.othersFolders(ctx)
	for _, claim := range others {
		if isSuperseded(&claim, site.Folders) {
			u.noteClaims("project "+claim.Namespace+" is down, and still has a volume for %s. If that was this project's "+
				"former name, free its room: %s", []*v1.PersistentVolumeClaim{&claim})
		}
	}
	return err
}

// formerFolders are the project's claims whose source stays on its machine now, is in another volume, or is gone from
// the files. Those of a borrowed folder have their own warning.
func formerFolders(site compose.Site) (all []*v1.PersistentVolumeClaim) {
	sources := slices.Collect(maps.Values(site.Folders.Sources))
	for _, name := range slices.Sorted(maps.Keys(site.Claims)) {
		claim, status := site.Claims[name], folder.StatusOf(site.Claims[name])
		if status.Peer != "" && len(claimref.Borrowers(claim)) == 0 && !slices.ContainsFunc(sources, func(f compose.Folder) bool {
			return f.Top == claim.Annotations[alias.SourceAnnotation] || f.Borrowed != "" && folder.Contains(f.Path, status.Path)
		}) {
			all = append(all, claim)
		}
	}
	return all
}

// isSuperseded tells another project's released folder that is one of these now, or may be after a renamed directory.
func isSuperseded(claim *v1.PersistentVolumeClaim, now compose.Folders) bool {
	was, f := folder.StatusOf(claim), now.Sources[claim.Annotations[alias.SourceAnnotation]]
	return was.Peer == now.Peer && was.State == folder.Released && len(claimref.Borrowers(claim)) == 0 &&
		f.Path != "" && f.Borrowed == "" && (f.Path == was.Path || !exists(was.Path))
}

// noteClaims fills a format with the sources of claims of one namespace, and with the command that deletes them.
func (p *Project) noteClaims(format string, claims []*v1.PersistentVolumeClaim) {
	var sources, names []string
	for _, claim := range claims {
		sources = append(sources, cmp.Or(folder.StatusOf(claim).Path, claim.Annotations[alias.SourceAnnotation]))
		names = append(names, claim.Name)
	}
	if len(names) > 0 {
		p.note("volumes", format, strings.Join(sources, ", "),
			fmt.Sprintf("`rookery -n %s delete pvc %s`", claims[0].Namespace, strings.Join(names, " ")))
	}
}
