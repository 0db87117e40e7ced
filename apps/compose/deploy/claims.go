package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
)

// deleteClaims deletes the project's claims that are chosen and that no pod needs, and waits until they are gone.
func (p *Project) deleteClaims(ctx context.Context, live inventory, staying []*workload,
	chosen func(*v1.PersistentVolumeClaim) bool) error {
	claims, err := allTyped[v1.PersistentVolumeClaim](live.of(kindClaim))
	if err != nil {
		return err
	}
	claims = filter(claims, func(claim *v1.PersistentVolumeClaim) bool {
		if !p.has(claim) || !chosen(claim) {
			return false
		}
		user := p.userOf(claim.Name, live, staying)
		if user != "" {
			p.warn(key{kindClaim, claim.Name}.String(), "is kept, since %s still uses it", user)
		}
		return user == ""
	})
	err = each(claims, func(_ int, claim *v1.PersistentVolumeClaim) error { return p.delete(ctx, kindClaim, claim, nil) })
	if err == nil && len(claims) > 0 && !p.client.DryRun {
		err = p.awaitClaims(ctx, func(o *object) bool {
			return slices.ContainsFunc(claims, func(claim *v1.PersistentVolumeClaim) bool { return claim.UID == o.GetUID() })
		})
	}
	if errors.Is(err, errHeld) {
		p.warn("", "%v", err)
	} else if err != nil {
		return err
	}
	for _, claim := range claims {
		p.progress("Volume", alias.InProject(claim), "Removed")
	}
	if slices.ContainsFunc(claims, func(claim *v1.PersistentVolumeClaim) bool { return claim.Spec.VolumeName != "" }) {
		p.note("volumes", "their data is kept for a day. To take this back, an administrator finds it with "+
			"`rookery volumes kept -n %s`, and runs `rookery volumes restore ID` before the next `up`", p.Namespace)
	}
	return nil
}

// userOf names a workload that stays and has a claim, or such a pod that is not the project's; "" if there is none.
func (p *Project) userOf(claim string, live inventory, staying []*workload) string {
	if w := first(staying, func(w *workload) bool { return w.mounts(claim) }); w != nil {
		return "service " + w.Services[0].Service
	}
	for _, pod := range live.of(kindPod) {
		if w, err := readWorkload(p.Name, pod); err == nil && !p.has(pod) && w.mounts(claim) {
			return keyOf(pod).String()
		}
	}
	return ""
}

// errHeld is why a deleted claim stays: a peer that is only cut off may still write to it.
var errHeld = errors.New("disappears only when its peer is back or removed")

// fenceTime outlasts the fencing of a lost pod, which frees its replicated volumes.
const fenceTime = 20 * time.Second

// awaitClaims waits until the project has no such claim. It fails with [errHeld] if fencing does not free one.
func (p *Project) awaitClaims(ctx context.Context, such func(*object) bool) error {
	began := time.Now()
	return p.until(ctx, func(s *snapshot) (bool, error) {
		left := filter(s.objects.of(kindClaim), such)
		for _, claim := range left {
			holder := first(s.lost, func(pod *v1.Pod) bool { return mounts(pod.Spec, claim.GetName()) })
			switch waited := time.Since(began); {
			case holder != nil && waited > fenceTime:
				return false, fmt.Errorf("the volume %s was deleted, and %w: %s is unreachable", claim.GetName(), errHeld,
					holder.Spec.NodeName)
			case holder == nil && waited > 3*tellAfter:
				p.warn(keyOf(claim).String(), "is being deleted, and is removed when no pod uses it: "+
					"`rookery -n %s describe pvc %s` lists them", p.Namespace, claim.GetName())
			}
		}
		return len(left) == 0, nil
	}, kindClaim)
}

// ownerOf is the service whose anonymous volume a claim is; "": it is another kind of claim.
func ownerOf(claim *v1.PersistentVolumeClaim) string {
	if claim.Labels[alias.KindLabel] != alias.Anonymous {
		return ""
	}
	service, _, _ := strings.Cut(claim.Annotations[alias.SourceAnnotation], ":")
	return service
}

// removeAnonymous removes the workloads of these services, and deletes the claims of their anonymous volumes.
func (u *upgrade) removeAnonymous(ctx context.Context, services []string) error {
	goes := func(w *workload) bool { return w.runsAny(services) }
	staying := slices.Concat(slices.DeleteFunc(slices.Clone(u.before.workloads), goes), u.before.oneOffs)
	if err := u.remove(ctx, filter(u.before.workloads, goes), u.options.Wait.Grace); err != nil {
		return err
	}
	return u.deleteClaims(ctx, u.before.objects, staying, func(claim *v1.PersistentVolumeClaim) bool {
		return slices.Contains(services, ownerOf(claim))
	})
}

// refuseCopiesInUse refuses to copy a directory that a service writes to by its absolute path, as one does whose mount
// was just made relative. The copy would be torn, and lack what is written until the pod is replaced.
func (u *upgrade) refuseCopiesInUse() {
	for _, fill := range u.plan.Fills {
		if claim := u.survey.Site.Claims[fill.Claim]; claim != nil && claim.Spec.VolumeName != "" {
			continue
		}
		if w := first(u.before.workloads, func(w *workload) bool { return w.isActive() && w.writesIn(fill.Source) }); w != nil {
			u.plan.Findings = append(u.plan.Findings, refusal(fill.Path, "%s cannot be copied into a volume while service %s "+
				"writes to it: run `rookery compose stop %[2]s` first", fill.Source, w.Services[0].Service))
		}
	}
}

// writesIn tells whether a workload has a writable mount of this path of its machine, or of one below it.
func (w *workload) writesIn(dir string) bool {
	for _, volume := range w.Template.Spec.Volumes {
		if volume.HostPath == nil || !strings.HasPrefix(volume.HostPath.Path+"/", dir+"/") {
			continue
		}
		writable := func(mount v1.VolumeMount) bool { return mount.Name == volume.Name && !mount.ReadOnly }
		if slices.ContainsFunc(w.Template.Spec.Containers, func(c v1.Container) bool {
			return slices.ContainsFunc(c.VolumeMounts, writable)
		}) {
			return true
		}
	}
	return false
}

// pruneCopies deletes the copies of read-only directories that no workload or pod had when this `up` began, and that
// the plan has not. So the version before stays, for a rollback.
func (u *upgrade) pruneCopies(ctx context.Context) error {
	var specs strings.Builder
	for _, o := range u.before.objects.of(append(workloadKinds(), kindPod)...) {
		specs.WriteString(jsonOf(o.Object["spec"]))
	}
	return u.deleteAll(ctx, filter(u.before.objects.of(kindClaim), func(o *object) bool {
		return u.has(o) && isCopy(o) && !u.planned[keyOf(o)] && !names(specs.String(), o)
	}))
}

func isCopy(claim metav1.Object) bool {
	return claim.GetLabels()[alias.KindLabel] == alias.Copy
}
