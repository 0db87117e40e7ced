package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/internal/claimref"
	"github.com/rundigitalplatform/rookery/internal/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

// othersFolders returns the claims of other projects' directories that are live folders, or were. It is empty for a user
// who may not list them.
func (p *Project) othersFolders(ctx context.Context) ([]v1.PersistentVolumeClaim, error) {
	all, err := p.api.CoreV1().PersistentVolumeClaims("").
		List(ctx, metav1.ListOptions{LabelSelector: compose.ClaimLabel + "=" + compose.DirectoryClaim})
	if apierrors.IsForbidden(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list the folders of other projects: %w", err)
	}
	return filter(all.Items, func(c v1.PersistentVolumeClaim) bool {
		return c.Namespace != p.Namespace && folder.StatusOf(&c).Path != ""
	}), nil
}

// lendable is [binds.Decision.Lendable]. It leaves out the claim of a service that cannot run everywhere: after a failover
// the borrower would keep the volume from it.
func (u *upgrade) lendable(ctx context.Context) (map[string]bool, error) {
	all, err := u.othersFolders(ctx)
	if err != nil || len(all) == 0 || !u.survey.CanBorrow() || !u.mayMountPaths() {
		return nil, err
	}
	deployments, err := u.api.AppsV1().Deployments("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the services of other projects: %w", err)
	}
	lendable := map[string]bool{}
	for _, claim := range all {
		pins := func(d appsv1.Deployment) bool {
			return d.Namespace == claim.Namespace && mounts(d.Spec.Template.Spec, claim.Name) && isPinned(d.Spec.Template.Spec)
		}
		lendable[claim.Namespace+"/"+claim.Name] = u.borrows(&claim) || claim.DeletionTimestamp == nil &&
			ptr.Deref(claim.Spec.StorageClassName, "") == volume.KindReplicated && !slices.ContainsFunc(deployments.Items, pins)
	}
	return lendable, nil
}

// isPinned tells whether more than the architecture of its images keeps a pod to some peers.
func isPinned(spec v1.PodSpec) bool {
	nodes := ptr.Deref(ptr.Deref(spec.Affinity, v1.Affinity{}).NodeAffinity, v1.NodeAffinity{})
	required := ptr.Deref(nodes.RequiredDuringSchedulingIgnoredDuringExecution, v1.NodeSelector{})
	return slices.ContainsFunc(required.NodeSelectorTerms, func(term v1.NodeSelectorTerm) bool {
		return slices.ContainsFunc(term.MatchExpressions, func(r v1.NodeSelectorRequirement) bool { return r.Key != v1.LabelArchStable })
	})
}

func (p *Project) borrows(claim *v1.PersistentVolumeClaim) bool {
	return slices.Contains(claimref.Borrowers(claim), p.Namespace)
}

// hasFolder tells whether a workload has the folder of another project's claim, through that or on its machine.
func (w *workload) hasFolder(claim, path string) bool {
	return mounts(w.template.Spec, claim) || folder.Binds(&v1.Pod{Spec: w.template.Spec}, path)
}

// borrowFolders has the claims of other projects lent to this one, and their folders attached.
func (u *upgrade) borrowFolders(ctx context.Context) error {
	paths := map[string]string{}
	for _, f := range u.survey.Site.Folders.Sources {
		if f.Borrowed != "" {
			paths[f.Borrowed] = f.Path
		}
	}
	if len(paths) > 0 && !u.mayMountPaths() { // the namespace's own users can edit the record
		return fmt.Errorf("the project shares a folder with another, which the Pod Security level %s of its namespace "+
			"forbids: remove that level or the mount", u.survey.Site.PodSecurity)
	}
	return each(slices.Sorted(maps.Keys(paths)), func(_ int, ref string) error {
		claim, changed, err := u.lend(ctx, ref, true)
		if err != nil {
			return fmt.Errorf("share %s with another project: %w. Run `up` as root on %s", paths[ref], err, u.survey.Site.Folders.Peer)
		}
		if changed {
			u.note("volumes", "%s is shared with project %s: its volume, restore points and backups are there", paths[ref], claim.Namespace)
		}
		if s := folder.StatusOf(claim); s.Peer == "" || s.State == folder.Attached {
			return nil
		}
		return u.lender(claim).askFolder(ctx, claim, folder.NewRequest(folder.RequestOf(claim).Wants()), folder.Attached)
	})
}

// heldFolders are those of other projects that this one has borrowed, or has kept from being released.
func (p *Project) heldFolders(ctx context.Context) ([]v1.PersistentVolumeClaim, error) {
	all, err := p.othersFolders(ctx)
	return filter(all, func(claim v1.PersistentVolumeClaim) bool {
		return p.borrows(&claim) || strings.HasPrefix(folder.StatusOf(&claim).HeldBy, p.Namespace+"/")
	}), err
}

// returnFolders gives back those that no workload is using, and releases the ones whose own project is down.
func (p *Project) returnFolders(ctx context.Context, held []v1.PersistentVolumeClaim, using []*workload) error {
	return each(held, func(_ int, listed v1.PersistentVolumeClaim) error {
		ref, status := listed.Namespace+"/"+listed.Name, folder.StatusOf(&listed)
		if slices.ContainsFunc(using, func(w *workload) bool { return w.hasFolder(ref, status.Path) }) {
			return nil
		}
		claim, _, err := p.lend(ctx, ref, false)
		switch {
		case err != nil || status.Peer == "":
		case claim.DeletionTimestamp == nil && folder.RequestOf(claim).Wants() == folder.Attached:
			p.note("volumes", "%s goes on showing its volume, until project %s is down too", status.Path, claim.Namespace)
		default:
			err = p.lender(claim).askFolder(ctx, claim, folder.NewRequest(folder.Released), folder.Released)
		}
		if err != nil && !apierrors.IsNotFound(err) { // a deleted claim goes when it is released
			return fmt.Errorf("stop sharing %s with project %s: %w", status.Path, listed.Namespace, err)
		}
		return nil
	})
}

// lend adds this project to the borrowers of a claim, or takes it out. It returns the claim as it is then.
func (p *Project) lend(ctx context.Context, ref string, lent bool) (claim *v1.PersistentVolumeClaim, changed bool, err error) {
	namespace, name := claimref.Split(ref, "")
	api := p.api.CoreV1().PersistentVolumeClaims(namespace)
	err = retry.RetryOnConflict(retry.DefaultBackoff, func() (err error) {
		if claim, err = api.Get(ctx, name, metav1.GetOptions{}); err != nil || p.borrows(claim) == lent {
			return err
		}
		to := slices.DeleteFunc(claimref.Borrowers(claim), func(other string) bool { return other == p.Namespace })
		if changed = true; lent {
			to = append(to, p.Namespace)
		}
		if delete(claim.Annotations, claimref.LentAnnotation); len(to) > 0 {
			metav1.SetMetaDataAnnotation(&claim.ObjectMeta, claimref.LentAnnotation, strings.Join(to, ","))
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
