package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/volume"
)

// othersFolders returns the claims of other projects that have a live folder, or had one; none for a user who may not
// list them.
func (p *Project) othersFolders(ctx context.Context) ([]v1.PersistentVolumeClaim, error) {
	all, err := p.api.CoreV1().PersistentVolumeClaims("").List(ctx, metav1.ListOptions{LabelSelector: alias.KindLabel})
	if apierrors.IsForbidden(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list the folders of other projects: %w", err)
	}
	return filter(all.Items, func(c v1.PersistentVolumeClaim) bool {
		return c.Namespace != p.Namespace && folder.StatusOf(&c).Path != ""
	}), nil
}

// lendable is [binds.Decision.Lendable].
func (u *upgrade) lendable(ctx context.Context) (map[string]bool, error) {
	all, err := u.othersFolders(ctx)
	lendable := map[string]bool{}
	for _, claim := range all {
		lasts := claim.DeletionTimestamp == nil || len(claimref.Borrowers(&claim)) > 0
		lendable[claim.Namespace+"/"+claim.Name] = lasts && u.mayMountPaths() &&
			volume.BuiltInKind(&claim) == volume.KindReplicated
	}
	return lendable, err
}

func (p *Project) borrows(claim *v1.PersistentVolumeClaim) bool {
	return slices.Contains(claimref.Borrowers(claim), p.Namespace)
}

// hasFolder tells whether a workload has the folder of another project's claim, through that or on its machine.
func (w *workload) hasFolder(claim, path string) bool {
	return mounts(w.Template.Spec, claim) || folder.Binds(&v1.Pod{Spec: w.Template.Spec}, path)
}

// borrowFolders has the claims of other projects lent to this one, and their folders attached.
func (u *upgrade) borrowFolders(ctx context.Context) error {
	paths := map[string]string{}
	for _, f := range u.survey.Site.Folders.Sources {
		if f.Borrowed != "" {
			paths[f.Borrowed] = f.Path
		}
	}
	if len(paths) > 0 && !u.mayMountPaths() { // such a namespace is to get no path of a machine
		return fmt.Errorf("the project shares a folder with another, which the Pod Security level %s of its namespace "+
			"forbids: remove that level or the mount", u.survey.Site.PodSecurity)
	}
	return each(slices.Sorted(maps.Keys(paths)), func(_ int, ref string) error { return u.borrowFolder(ctx, ref, paths[ref]) })
}

func (u *upgrade) borrowFolder(ctx context.Context, ref, path string) error {
	folders := u.survey.Site.Folders
	own, err := u.api.CoreV1().Namespaces().Get(ctx, u.Namespace, metav1.GetOptions{})
	if apierrors.IsForbidden(err) { // this user lends nothing either
		return nil
	} else if err != nil {
		return fmt.Errorf("read namespace %s: %w", u.Namespace, err)
	}
	claim, changed, err := u.lend(ctx, ref, &claimref.Grant{UID: own.UID, Paths: u.borrowedPaths(ref)})
	if apierrors.IsForbidden(err) { // this user's `down` has not returned it either; otherwise admission refuses the pods
		return nil
	} else if err != nil {
		return fmt.Errorf("share %s through the claim %s: %w. If that is lost, restore its namespace, or run `up` as root on %s",
			path, ref, err, folders.Peer)
	}
	if changed {
		u.note("volumes", "%s is shared with project %s: its volume, restore points and backups are there", path, claim.Namespace)
	}
	s := folder.StatusOf(claim)
	if folders.Here && s.Peer != folders.Peer {
		u.warn("volumes", "the services have the data of %s, and this machine does not show it: run `up --folders=live` here "+
			"for project %s", path, claim.Namespace)
	}
	if u.warnOfSuperseded(path); s.Peer == "" || s.State == folder.Attached {
		return nil
	}
	return u.lender(claim).askFolder(ctx, claim, folder.NewRequest(folder.RequestOf(claim).Wants()), folder.Attached)
}

// borrowedPaths is [claimref.Grant.Paths] for what the files mount of a claim, in any profile.
func (u *upgrade) borrowedPaths(ref string) map[string]bool {
	paths := map[string]bool{}
	for _, s := range binds.Sources(u.model, translate.OfMachine) {
		if f := u.survey.Site.Folders.Sources[s.Key]; f.Borrowed == ref {
			if f.File {
				f.Sub = compose.ClaimedFile
			}
			paths[f.Sub] = paths[f.Sub] || s.Written
		}
	}
	return paths
}

// warnOfSuperseded names the project's own claims for parts of a borrowed folder. They are not deleted: one may have been
// restored since its release.
func (u *upgrade) warnOfSuperseded(borrowed string) {
	for _, o := range u.before.objects.of(kindClaim) {
		if path := folder.StatusOf(o).Path; path != "" && folder.Contains(borrowed, path) && !u.planned[keyOf(o)] {
			u.warn("volumes", "the project's own claim for %s is no longer used, and neither are its settings or what was restored "+
				"into it. To free its space: `rookery -n %s delete pvc %s`", path, u.Namespace, o.GetName())
		}
	}
}

// checkReturned is an error if a claim was deleted and waits for other projects.
func checkReturned(live inventory) error {
	for _, claim := range live.of(kindClaim) {
		if others := claimref.Borrowers(claim); len(others) > 0 && claim.GetDeletionTimestamp() != nil {
			return fmt.Errorf("the claim of %s was deleted, and is removed only when these projects are down: %s. "+
				"Then bring this one up first", folder.StatusOf(claim).Path, strings.Join(others, ", "))
		}
	}
	return nil
}

// returnFolders gives back the folders of other projects that this one has borrowed or has kept from being released, unless
// a workload still has them. It releases those whose own project is down.
func (p *Project) returnFolders(ctx context.Context) error {
	all, err := p.othersFolders(ctx)
	held := filter(all, func(claim v1.PersistentVolumeClaim) bool {
		return p.borrows(&claim) || strings.HasPrefix(folder.StatusOf(&claim).HeldBy, p.Namespace+"/")
	})
	if len(held) == 0 {
		return err
	}
	using, err := p.folderUsers(ctx)
	if err != nil {
		return err
	}
	return each(held, func(_ int, listed v1.PersistentVolumeClaim) error {
		ref, status := listed.Namespace+"/"+listed.Name, folder.StatusOf(&listed)
		if slices.ContainsFunc(using, func(w *workload) bool { return w.hasFolder(ref, status.Path) }) {
			return nil
		}
		claim, _, err := p.lend(ctx, ref, nil)
		switch {
		case err != nil || status.Peer == "":
		case claim.DeletionTimestamp == nil && folder.RequestOf(claim).Wants() == folder.Attached:
			p.note("volumes", "%s stays mounted from its volume until project %s is down too", status.Path, claim.Namespace)
		default:
			err = p.lender(claim).askFolder(ctx, claim, folder.NewRequest(folder.Released), folder.Released)
		}
		if err != nil && !apierrors.IsNotFound(err) { // a deleted claim goes when it is released
			return fmt.Errorf("stop sharing %s with project %s: %w", status.Path, listed.Namespace, err)
		}
		return nil
	})
}

// lend is [claimref.Lend] to this project. It returns the claim as it is then.
func (p *Project) lend(ctx context.Context, ref string, grant *claimref.Grant) (
	claim *v1.PersistentVolumeClaim, changed bool, err error) {
	namespace, name := claimref.Split(ref, "")
	api := p.api.CoreV1().PersistentVolumeClaims(namespace)
	err = retry.RetryOnConflict(retry.DefaultBackoff, func() (err error) {
		if claim, err = api.Get(ctx, name, metav1.GetOptions{}); err != nil {
			return err
		}
		before := maps.Clone(claim.Annotations)
		err = claimref.Lend(claim, p.Namespace, grant)
		if changed = !maps.Equal(before, claim.Annotations); !changed {
			return err
		}
		claim, err = api.Update(ctx, claim, metav1.UpdateOptions{})
		return err
	})
	return claim, changed, err
}

// lender is the project of a claim, as far as its folder needs one.
func (p *Project) lender(claim *v1.PersistentVolumeClaim) *Project {
	return &Project{Namespace: claim.Namespace, client: p.client, api: p.api, dynamic: p.dynamic}
}
