package deploy

import (
	"context"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
)

// RecordName is the ConfigMap that marks a namespace as a project's.
const RecordName = recordName

// Unattended is for a program that keeps a project in line with files, which it unpacks anew for each run.
type Unattended struct {
	// Origin stands for the files' directory in the project's record, and Labels are added to that.
	Origin string
	Labels map[string]string
	// Admin reaches the peers. Without it the project is that of a user who is no administrator.
	Admin *facts.Client
	// Login is [images.Catalog.Login]. It is required: the machine's logins are not the project's.
	Login func(repository string) ([]byte, error)
	// LoginAdvice is [compose.Site.LoginAdvice].
	LoginAdvice string
	// Inspect may be set in place of Admin.
	Inspect survey.Inspect
}

// declare has the survey learn what the images declare, if the client can only inspect them.
func (u *upgrade) declare(ctx context.Context) error {
	if u.client.Unattended == nil || u.client.Unattended.Inspect == nil {
		return nil
	}
	running := map[string]string{}
	for _, w := range u.before.workloads {
		for _, c := range slices.Concat(w.Template.Spec.InitContainers, w.Template.Spec.Containers) {
			for _, m := range filter(w.Services, func(m container.Member) bool { return m.Container == c.Name }) {
				running[m.Service] = c.Image
			}
		}
	}
	return u.survey.Declare(ctx, u.client.Unattended.Inspect, running)
}

// directory is what the record says of where the files are.
func (c Client) directory(model *types.Project) string {
	if c.Unattended != nil {
		return c.Unattended.Origin
	}
	return model.WorkingDir
}

// mark makes the record among objects the same wherever the files were unpacked. A nil Unattended does nothing.
func (n *Unattended) mark(objects []*object) {
	record := first(objects, func(o *object) bool { return keyOf(o) == key{kindConfigMap, recordName} })
	if n == nil || record == nil {
		return
	}
	labels, data := record.GetLabels(), record.Object["data"].(map[string]any)
	maps.Copy(labels, n.Labels)
	record.SetLabels(labels)
	files := strings.Split(data[recordFiles].(string), "\n")
	for i, file := range files {
		files[i] = filepath.Base(file)
	}
	data[recordFiles], data[recordDirectory] = strings.Join(files, "\n"), n.Origin
}

// rehearseAll is `up` up to its dry run. It pulls only images that no peer has, and builds none.
func (p *Project) rehearseAll(ctx context.Context, model *types.Project, removeOrphans bool) (*upgrade, error) {
	services, err := Selection(model, nil, false)
	if err != nil {
		return nil, err
	}
	u, err := p.prepare(ctx, model, services, UpOptions{
		RemoveOrphans: removeOrphans, IgnoreOrphans: !removeOrphans,
		Images: ImageOptions{Policy: images.Policy{Pull: types.PullPolicyMissing, NoBuild: true}},
		Amend:  func(context.Context, *compose.Plan) error { return nil }, // no engine of this machine is asked
	})
	if err != nil {
		return nil, err
	}
	if err := u.selectChanges(); err != nil {
		return nil, err
	}
	if removeOrphans {
		u.leaving = append(filter(u.leaving, func(w *workload) bool { return w.Kind != kindPod }), u.disabled()...)
		u.others = filter(u.others, func(w *workload) bool { return w.Kind == kindPod })
	}
	return u, u.rehearse(ctx)
}

// disabled are the workloads of services whose profiles are no longer enabled.
func (u *upgrade) disabled() []*workload {
	return filter(u.others, func(w *workload) bool { return w.Kind != kindPod })
}

// Converge is [Project.Up] with --remove-orphans that waits for no container to start. If nothing differs, it starts
// no container that has ended. With retry, a Job that has failed counts as a difference.
func (p *Project) Converge(ctx context.Context, model *types.Project, retry bool) error {
	u, err := p.rehearseAll(ctx, model, true)
	if err != nil {
		return err
	}
	u.converges = true
	// The record alone changes when another Source takes the project over.
	record := first(u.changes, func(c *change) bool { return c.key() == key{kindConfigMap, recordName} })
	if len(u.leaving) == 0 && !slices.ContainsFunc(u.changes, func(c *change) bool {
		return c.action != keep && c != record ||
			retry && c.running != nil && c.running.Kind == kindJob && c.running.View.Failure != ""
	}) {
		return errors.Join(u.write(ctx, record), u.beforeStart(ctx), u.prune(ctx)) // an interrupted run may have left these
	}
	if err := u.settle(); err != nil {
		return err
	}
	if err := u.carryOut(ctx); err != nil {
		return err
	}
	return u.prune(ctx)
}

// hasDoneItsWork tells whether a workload is a Job, or its containers have ended with 0 by themselves. A change of
// other services does not run it again while nobody watches.
func (w *workload) hasDoneItsWork() bool {
	return w.Kind == kindJob || !w.Stopped && !slices.ContainsFunc(w.Containers(), func(c container.Container) bool {
		return !c.Final || c.ExitCode != 0 || c.Order.Halts()
	})
}

// Difference is an object that [Project.Converge] would write or delete. One of the two may be nil.
type Difference struct{ Before, After *unstructured.Unstructured }

// Differences returns the project's objects, and how they differ from the cluster's. The client has to have DryRun set.
func (p *Project) Differences(ctx context.Context, model *types.Project) (
	objects []*unstructured.Unstructured, all []Difference, _ error) {
	u, err := p.rehearseAll(ctx, model, true)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range u.changes {
		objects = append(objects, c.want)
	}
	return objects, u.differences(ctx), nil
}

func (u *upgrade) differences(ctx context.Context) (all []Difference) {
	for _, c := range u.changes {
		after := c.want
		if c.action == update && c.want.GetKind() != kindJob {
			// The dry run has the defaults, as the live object has. Where it fails, the rehearsal has found another way.
			if applied, err := u.apply(ctx, c.want, u.Namespace, true); err == nil {
				after = applied
			}
		}
		if c.action != keep {
			all = append(all, Difference{c.live, after})
		}
	}
	for _, w := range u.leaving {
		all = append(all, Difference{Before: u.before.objects[w.key()]})
	}
	return all
}

// importer is a transfer.Peers that only imports. Without a client it refuses, as the peers would.
type importer struct{ *facts.Client }

func (importer) ReadVolume(context.Context, string) (io.ReadCloser, error) {
	return nil, errors.ErrUnsupported
}

func (i importer) FillVolume(ctx context.Context, volume string, archive io.Reader) error {
	if i.Client == nil {
		return facts.ErrForbidden
	}
	return i.Client.FillVolume(ctx, volume, archive)
}

func (i importer) Self(ctx context.Context) (string, error) {
	if i.Client == nil {
		return "", facts.ErrForbidden
	}
	peers, err := i.Survey(ctx, "", facts.Question{})
	if err != nil {
		return "", err
	}
	if self := slices.IndexFunc(peers, func(p facts.Peer) bool { return p.Self }); self >= 0 {
		return peers[self].Name, nil
	}
	return "", errors.New("the peer that answers is not in the cluster")
}
