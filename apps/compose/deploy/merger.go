package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
)

// merger makes the folders of other projects parts of a new one around them, as if that had been up first. Their
// workloads are removed, their folders released, and the workloads created again as borrowers. So each state on the
// way is one that `down` leaves too, and `up` mends it. See docs/design/folders.md.
type merger struct {
	inner  []innerFolder
	guests map[string]*guest // by namespace
}

// innerFolder is another project's folder, and the one that it becomes a part of.
type innerFolder struct {
	folder.Entry
	claim *v1.PersistentVolumeClaim // as it was before the merger
	outer compose.Fill
}

func (f innerFolder) key() string { return f.Namespace + "/" + f.Claim }

// sub is the way from the outer folder to this one.
func (f innerFolder) sub() string { return strings.TrimPrefix(f.Path, f.outer.Source+"/") }

// planMerger finds the inner folders and their projects. It changes nothing.
func (u *upgrade) planMerger(ctx context.Context) error {
	outer := filter(u.plan.Fills, func(f compose.Fill) bool { return f.Live && !f.File })
	if len(outer) == 0 {
		return nil
	}
	entries, err := u.client.machine().List(ctx)
	if err != nil {
		return fmt.Errorf("list this machine's folders: %w", err)
	}
	m := merger{guests: map[string]*guest{}}
	for _, e := range entries {
		i := slices.IndexFunc(outer, func(f compose.Fill) bool { return binds.IsInner(e, u.Namespace, f.Source) })
		if i < 0 || slices.ContainsFunc(entries, func(own folder.Entry) bool { // a file that was there before
			return own.Path == outer[i].Source && own.State == folder.Attached
		}) {
			continue
		}
		claim, err := u.api.CoreV1().PersistentVolumeClaims(e.Namespace).Get(ctx, e.Claim, metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read the claim of %s: %w", e.Path, err)
		}
		m.inner = append(m.inner, innerFolder{e, claim, outer[i]})
	}
	for _, f := range m.inner {
		for _, namespace := range append(claimref.Borrowers(f.claim), f.Namespace) {
			if m.guests[namespace] != nil {
				continue
			}
			if m.guests[namespace], err = u.client.guest(ctx, namespace, m.inner); err != nil {
				return fmt.Errorf("%s cannot become a part of %s: %w. Or give that mount `x-rookery: {local: true}`",
					f.Path, f.outer.Source, err)
			}
		}
		u.plan.Findings = append(u.plan.Findings, compose.Finding{Severity: compose.Note, Path: f.outer.Path, Message: fmt.Sprintf(
			"%s of project %s becomes a part of %s. Its services are stopped until that is copied", f.Path, f.Namespace, f.outer.Source)})
	}
	if own := m.guests[u.Namespace]; own != nil && len(own.workloads) > 0 {
		return errors.New("the project shares a part of a folder that it now mounts whole: run `rookery compose down` first")
	}
	u.merger = m
	return nil
}

// podsJoining stand for the workloads that will share one of the project's claims.
func (m merger) podsJoining(claim string) (pods []v1.Pod) {
	for _, f := range filter(m.inner, func(f innerFolder) bool { return f.outer.Claim == claim }) {
		for _, g := range m.guests {
			for _, w := range filter(g.workloads, func(w *workload) bool { return w.mounts(g.ref(f.key())) }) {
				pods = append(pods, v1.Pod{ObjectMeta: w.ObjectMeta, Spec: w.Template.Spec})
			}
		}
	}
	return pods
}

// merge calls attach, which attaches the project's folders, while no other project has one inside them.
func (u *upgrade) merge(ctx context.Context, attach func() error) error {
	m := u.merger
	m.inner = filter(m.inner, func(f innerFolder) bool { // the services that were named may need only some
		return slices.ContainsFunc(u.changes, func(c *change) bool { return c.key() == key{kindClaim, f.outer.Claim} })
	})
	if len(m.inner) == 0 {
		return attach()
	}
	guests := slices.Collect(maps.Values(m.guests))
	err := each(guests, func(_ int, g *guest) error { return g.leave(ctx, m.inner) })
	if err == nil {
		err = each(m.inner, func(_ int, f innerFolder) error { return m.release(ctx, f) })
	}
	if err != nil {
		return m.unfinished(err, m.takeBack(ctx))
	}
	if err := attach(); err != nil {
		return m.unfinished(nil, err)
	}
	for _, g := range guests { // they all write the outer claim
		err = errors.Join(err, g.join(ctx, u.Namespace, m.inner))
	}
	for _, f := range m.inner {
		u.note("volumes", "the restore points and backups of %s are now those of this project. Its former volume has the "+
			"earlier ones; to free that: `rookery -n %s delete pvc %s`", f.Path, f.Namespace, f.Claim)
	}
	return m.unfinished(nil, err)
}

// release makes an ordinary folder of one that no workload has any more.
func (m merger) release(ctx context.Context, f innerFolder) error {
	for _, namespace := range claimref.Borrowers(f.claim) {
		if _, _, err := m.guests[namespace].lend(ctx, f.key(), nil); err != nil {
			return fmt.Errorf("stop sharing %s with project %s: %w", f.Path, namespace, err)
		}
	}
	owner := m.guests[f.Namespace]
	if err := owner.askFolder(ctx, f.claim, folder.NewRequest(folder.Released), folder.Released); err != nil {
		return err
	}
	now, err := owner.api.CoreV1().PersistentVolumeClaims(f.Namespace).Get(ctx, f.Claim, metav1.GetOptions{})
	if err == nil && folder.StatusOf(now).State != folder.Released {
		err = fmt.Errorf("%s is still in use, as by the pod %q: end that, and run this again", f.Path, folder.StatusOf(now).HeldBy)
	}
	return err
}

// takeBack gives the other projects their folders and workloads again.
func (m merger) takeBack(ctx context.Context) error {
	for _, f := range m.inner {
		for _, namespace := range claimref.Borrowers(f.claim) {
			if err := m.guests[namespace].borrow(ctx, f, f.key(), func(sub string) string { return sub }); err != nil {
				return err
			}
		}
		request := folder.NewRequest(folder.RequestOf(f.claim).Wants())
		if err := m.guests[f.Namespace].askFolder(ctx, f.claim, request, folder.Attached); err != nil {
			return err
		}
	}
	return each(slices.Collect(maps.Values(m.guests)), func(_ int, g *guest) error { return g.recreate(ctx) })
}

// unfinished joins the cause of a failure, and that which has left the other projects without their workloads.
func (m merger) unfinished(cause, left error) error {
	if left != nil {
		left = fmt.Errorf("%w\nServices of %s may be down: run `rookery compose up -d` here again, and then in their directories",
			left, strings.Join(slices.Sorted(maps.Keys(m.guests)), ", "))
	}
	return errors.Join(cause, left)
}
