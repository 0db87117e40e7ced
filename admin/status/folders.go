package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

// liveDirectories are the claims that are mounted on a folder, sorted, without those whose problems are accepted.
func (c comparison) liveDirectories() []*corev1.PersistentVolumeClaim {
	all := slices.DeleteFunc(slices.Clone(c.Claims), func(claim *corev1.PersistentVolumeClaim) bool {
		return claim.Labels[alias.KindLabel] != alias.Directory || folder.StatusOf(claim).State != folder.Attached ||
			claim.DeletionTimestamp != nil || accepted(claim) || c.accepting[claim.Namespace]
	})
	slices.SortFunc(all, func(a, b *corev1.PersistentVolumeClaim) int {
		return strings.Compare(a.Namespace+"/"+a.Name, b.Namespace+"/"+b.Name)
	})
	return all
}

// unsavedFolders is that no backup of Rookery's has some live folders. The user's own may skip them without an error.
func (c comparison) unsavedFolders() []adminwire.Problem {
	const grace = 24 * time.Hour // until then somebody may only be trying things
	claims := c.liveDirectories()
	if len(claims) == 0 || c.BacksUpVolumes == nil || c.BacksUpVolumes() {
		return nil
	}
	first, more := folder.StatusOf(claims[0]), ""
	if len(claims) > 1 {
		more = fmt.Sprintf(" and %d more", len(claims)-1)
	}
	p := adminwire.Problem{
		ID: "backup/folders", Severity: adminwire.Remark,
		What: fmt.Sprintf("a backup with --one-file-system, or of a disk snapshot, misses the live folder %s:%s%s without an error",
			first.Peer, first.Path, more),
		Do: "run `rookery backup schedule DESTINATION`; or name the project's folders in your own backup, and then " +
			fmt.Sprintf("accept their problems: `rookery -n %s annotate pvc -l %s=%s %s=true`",
				claims[0].Namespace, alias.KindLabel, alias.Directory, acceptAnnotation),
	}
	for _, claim := range claims {
		if c.Now.Sub(claim.CreationTimestamp.Time) > grace {
			p.Severity = adminwire.Warning
		}
	}
	return []adminwire.Problem{p}
}

// remoteFolders has a remark for each project whose volumes could be on the peer of its folders, and are not.
func (c comparison) remoteFolders() (all []adminwire.Problem) {
	told := map[string]bool{}
	for _, claim := range c.liveDirectories() {
		f := folder.StatusOf(claim)
		pv := find(c.Volumes, func(pv *corev1.PersistentVolume) bool { return pv.Name == claim.Spec.VolumeName })
		node := find(c.Nodes, func(n *corev1.Node) bool { return n.Name == f.Peer && !n.Spec.Unschedulable })
		if told[claim.Namespace] || pv == nil || node == nil || !c.Alive(f.Peer) ||
			volume.Kind(pv) != volume.KindReplicated || volume.Home(pv) == f.Peer {
			continue
		}
		told[claim.Namespace] = true
		how := "rebalancing brings it back if its services can move to %s and have written no files outside volumes; " +
			"to move it now, which deletes such files"
		if pv.Annotations[folder.MovedFromAnnotation] == f.Peer {
			how = "it was moved away from %s on purpose; to bring it back"
		}
		all = append(all, c.about("claim", claim, adminwire.Problem{
			ID: "remote", Severity: adminwire.Remark,
			What: fmt.Sprintf("is on %s, so %s:%s is a network mount: slower, read-only for SQLite in WAL mode, "+
				"and without inotify and sockets", volume.Home(pv), f.Peer, f.Path) + c.returnObstacle(claim, f.Peer),
			Do: fmt.Sprintf(how+": `rookery volumes move %s %[1]s`", f.Peer, alias.Name(claim)),
		}))
	}
	return all
}
