package deploy

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
)

// guest is a project that has an inner folder of a [merger]. Its workloads are rewritten as the cluster has them: its
// files may have been edited since its `up`, and their variables are not known.
type guest struct {
	*Project
	namespace *v1.Namespace
	objects   inventory
	workloads []*workload // those with an inner folder
}

// guest reads a project, or says why it cannot borrow its folders.
func (c Client) guest(ctx context.Context, namespace string, inner []innerFolder) (*guest, error) {
	p, err := c.connect(namespace, namespace)
	if err != nil {
		return nil, err
	}
	g := &guest{Project: p}
	if g.namespace, err = p.api.CoreV1().Namespaces().Get(ctx, namespace, metav1.GetOptions{}); err != nil {
		return nil, err
	} else if level := cmp.Or(g.namespace.Labels["pod-security.kubernetes.io/enforce"], "privileged"); level != "privileged" {
		return nil, fmt.Errorf("the Pod Security level %s of namespace %s forbids sharing it: remove that", level, namespace)
	}
	return g, g.look(ctx, inner)
}

func (g *guest) look(ctx context.Context, inner []innerFolder) error {
	s, err := g.snapshot(ctx)
	if err != nil {
		return err
	}
	has := func(w *workload) bool {
		return slices.ContainsFunc(inner, func(f innerFolder) bool { return w.mounts(g.ref(f.key())) })
	}
	if w := first(s.oneOffs, func(w *workload) bool { return w.isActive() && has(w) }); w != nil {
		return fmt.Errorf("the one-off container %s/%s has it: wait for that", g.Namespace, w.Name)
	}
	g.objects, g.workloads = s.objects, filter(s.workloads, has)
	return nil
}

// ref is how the project's pods name a claim.
func (g *guest) ref(key string) string {
	if namespace, name := claimref.Split(key, ""); namespace == g.Namespace {
		return name
	}
	return key
}

// leave removes the workloads, as they are now.
func (g *guest) leave(ctx context.Context, inner []innerFolder) error {
	if err := g.look(ctx, inner); err != nil {
		return err
	}
	return g.remove(ctx, g.workloads, nil)
}

// join has the project borrow the outer folders, which are the host's, in place of the inner ones.
func (g *guest) join(ctx context.Context, host string, inner []innerFolder) error {
	for _, f := range inner {
		outer := host + "/" + f.outer.Claim
		below := func(sub string) string {
			if f.File {
				return f.sub()
			}
			return path.Join(f.sub(), sub)
		}
		if err := g.borrow(ctx, f, outer, below); err != nil {
			return err
		}
		err := survey.EditFolders(ctx, g.api.CoreV1(), g.Namespace, func(recorded *compose.Folders) {
			for source, was := range recorded.Sources {
				if was.Path == f.Path && was.Stays == "" && g.Namespace != host {
					recorded.Sources[source] = compose.Folder{Borrowed: outer, Path: f.outer.Source, Sub: below(was.Sub)}
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return g.recreate(ctx)
}

// borrow has the workloads mount a claim in place of an inner folder's, at the paths that below returns, and has that much
// lent to the project. A mount that its former grant did not cover gets none now.
func (g *guest) borrow(ctx context.Context, f innerFolder, claim string, below func(sub string) string) error {
	grant, used := claimref.Grant{UID: g.namespace.UID, Paths: map[string]bool{}}, false
	for _, w := range g.workloads {
		spec := &w.Template.Spec
		for i, v := range spec.Volumes {
			if claimref.Named(&v) != g.ref(f.key()) {
				continue
			}
			spec.Volumes[i].VolumeSource, used = claimref.Source(claim), true
			for _, m := range mountsOfVolume(spec, v.Name) {
				allowed := g.Namespace == f.Namespace || claimref.CheckLent(f.key(), f.claim, g.namespace, *m) == nil
				if m.SubPath = below(m.SubPath); allowed {
					grant.Paths[m.SubPath] = grant.Paths[m.SubPath] || !m.ReadOnly
				}
			}
		}
	}
	if !used {
		return nil
	}
	if _, _, err := g.lend(ctx, claim, &grant); err != nil {
		return fmt.Errorf("share %s with project %s: %w", f.Path, g.Namespace, err)
	}
	return nil
}

func mountsOfVolume(spec *v1.PodSpec, name string) (all []*v1.VolumeMount) {
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) { // the copies share their mounts
		for i := range c.VolumeMounts {
			if c.VolumeMounts[i].Name == name {
				all = append(all, &c.VolumeMounts[i])
			}
		}
	}
	return all
}

// recreate creates the workloads again, with their templates. One that was stopped stays so.
func (g *guest) recreate(ctx context.Context) error {
	return each(g.workloads, func(_ int, w *workload) error {
		o, err := anew(g.objects[w.key()], w.Template)
		if err == nil {
			_, err = g.apply(ctx, o, g.Namespace, false)
		}
		if err != nil {
			return fmt.Errorf("create %s of project %s again: %w", w.key(), g.Namespace, err)
		}
		g.announce([]*workload{w}, "Recreated")
		return nil
	})
}

// anew is a workload with another template, and without what the cluster has added to it.
func anew(live *object, template v1.PodTemplateSpec) (*object, error) {
	live, template = live.DeepCopy(), *template.DeepCopy()
	o := &object{Object: map[string]any{"apiVersion": live.GetAPIVersion(), "kind": live.GetKind(), "spec": live.Object["spec"]}}
	annotations := live.GetAnnotations()
	delete(annotations, "deployment.kubernetes.io/revision")
	o.SetName(live.GetName())
	o.SetLabels(live.GetLabels())
	o.SetAnnotations(annotations)
	if o.GetKind() == kindJob {
		unstructured.RemoveNestedField(o.Object, "spec", "selector")
		for _, label := range []string{batchv1.ControllerUidLabel, batchv1.JobNameLabel, "controller-uid", "job-name"} {
			delete(template.Labels, label)
		}
	}
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&template)
	if err != nil {
		return nil, err
	}
	return o, unstructured.SetNestedMap(o.Object, fields, "spec", "template")
}
