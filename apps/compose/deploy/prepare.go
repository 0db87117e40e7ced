package deploy

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// ImageOptions say when images are pulled and built.
type ImageOptions struct {
	Policy images.Policy
	// Progress gets the output of that; nil: nobody.
	Progress io.Writer
}

// upgrade is one `up` on its way.
type upgrade struct {
	*Project
	model   *types.Project
	options UpOptions
	survey  *survey.Survey
	plan    *compose.Plan

	// before is what the cluster had, and exists tells whether that includes the namespace.
	before *snapshot
	exists bool

	// services are those that are to run. converges: nobody has asked for this, so no Job runs again for it.
	services  []string
	converges bool
	// notes are told when it is known what changes.
	notes   []compose.Finding
	changes []*change
	// planned are all objects of the plan, also those of services that are not selected.
	planned map[key]bool
	// leaving are the workloads that are removed, and others those that are left alone.
	leaving, others []*workload
	// moving are the paths, by their claims, that take the place of other live folders.
	moving map[string]twin
	// merger has the folders of other projects that become parts of this one's.
	merger merger
	// armed are the Checkpoints of this update.
	armed []checkpoint.Ref
	// begun: a workload may have been written.
	begun bool
	// opened is the Secret with the files, while it says that this `up` is unfinished.
	opened *v1.Secret
}

// Survey asks the peers what a translation of the project has to know. It also pulls and builds, on request. The
// client's Config may be nil here.
func (c Client) Survey(ctx context.Context, model *types.Project, progress io.Writer) (*survey.Survey, error) {
	dirs, err := binds.Exposed(model, c.DataDir)
	if err != nil {
		return nil, err
	}
	o := survey.Options{
		Config: c.Config, Namespace: translate.Namespace(model.Name), Needs: translate.Needs(model),
		Local: c.LocalPeer, Podman: c.Podman, Progress: progress, Files: dirs.Files(), WithPath: dirs.With,
	}
	if u := c.Unattended; u != nil {
		o.Peers, o.Unasked, o.Files, o.Login = u.Admin, u.Admin == nil, unpackedFiles{os.DirFS("/")}, u.Login
		o.LoginAdvice = u.LoginAdvice
	}
	return survey.Take(ctx, model, o)
}

// Plan translates a project as `up` would, but pulls, builds and changes nothing. Without a Config it asks no cluster.
func (c Client) Plan(ctx context.Context, model *types.Project) (*compose.Plan, error) {
	found, err := c.Survey(ctx, model, nil)
	if err != nil {
		return nil, err
	}
	p := &Project{client: c}
	if c.Config != nil {
		if p, err = c.connect(model.Name, translate.Namespace(model.Name)); err != nil {
			return nil, err
		}
		if found.Site.Claims, err = fill.Claims(ctx, p.api, p.Namespace); err != nil && !apierrors.IsForbidden(err) {
			return nil, err
		}
		if live, err := p.snapshot(ctx); err == nil {
			found.Observe(live.homes())
			found.Site.WithoutTimeZone = live.withoutTimeZone()
		} else if !apierrors.IsForbidden(err) {
			return nil, err
		}
	}
	plan := translateForLater(model, found.Site)
	return plan, p.judge(slices.Concat(found.Findings, plan.Findings))
}

// translateForLater is for a plan that is not applied now, so that a port which is in use is only a warning.
func translateForLater(model *types.Project, site compose.Site) *compose.Plan {
	now := translate.Translate(model, site)
	if !slices.ContainsFunc(now.Findings, isRefusal) {
		return now
	}
	site.Ports = nil
	later := translate.Translate(model, site)
	for _, f := range now.Findings {
		if isRefusal(f) && !slices.Contains(later.Findings, f) {
			f.Severity = compose.Warning
			later.Findings = append(later.Findings, f)
		}
	}
	return later
}

// prepare reads the cluster, provides the images of these services, and makes the plan. Nothing of the project changes.
func (p *Project) prepare(ctx context.Context, model *types.Project, services []string, o UpOptions) (*upgrade, error) {
	u := &upgrade{Project: p, model: model, options: o, services: services}
	both, asking := errgroup.WithContext(ctx)
	both.Go(func() error { return u.look(asking) })
	both.Go(func() (err error) {
		u.survey, err = p.client.Survey(asking, model, o.Images.Progress)
		return err
	})
	if err := both.Wait(); err != nil {
		return nil, err
	}
	if p.stale.Load() {
		return nil, errors.New("the peer has no quorum, so nothing was changed: see `rookery status`")
	}
	if err := u.declare(ctx); err != nil {
		return nil, err
	}
	u.keepSentFiles()
	if err := u.recoverData(ctx); err != nil {
		return nil, err
	}
	if err := u.translate(ctx); err != nil {
		return nil, err
	}
	if err := u.checkNamesake(ctx); err != nil {
		return nil, err
	}
	if err := u.checkConsoleEdits(); err != nil {
		return nil, err
	}
	if err := u.checkVolumeNames(ctx); err != nil {
		return nil, err
	}
	if o.oneOff == "" {
		u.selectSplit()
	}
	services = u.services
	for _, s := range u.plan.Services { // those that share their pods
		if slices.Contains(workloadsOf(u.plan, services), key{s.Kind, s.Workload}) && !slices.Contains(services, s.Name) {
			services = append(slices.Clip(services), s.Name)
		}
	}
	// Refusals are told before a long pull.
	if findings := u.findings(services); slices.ContainsFunc(findings, isRefusal) {
		return nil, p.judge(slices.DeleteFunc(findings, isNote))
	}
	if err := u.provide(ctx, services); err != nil {
		return nil, err
	}
	if o.Amend != nil {
		if err := o.Amend(ctx, u.plan); err != nil {
			return nil, err
		}
	} else if err := u.noticeOriginal(ctx); err != nil {
		return nil, err
	}
	if err := u.choosePools(ctx); err != nil {
		return nil, err
	}
	if err := u.filler().Prepare(ctx, u.plan, u.survey.Site.Claims); err != nil {
		return nil, err
	}
	if err := u.planMerger(ctx); err != nil {
		return nil, err
	}
	if err := errors.Join(u.refuseOtherWriters(), u.refuseApart(ctx), u.checkSynchronous(ctx)); err != nil {
		return nil, err
	}
	u.refuseCopiesInUse()
	u.warnOfUnclaimedReplicas()
	u.refuseHandedBack()
	findings := u.findings(services)
	u.notes = filter(findings, isNote)
	return u, p.judge(slices.DeleteFunc(findings, isNote))
}

// look reads the namespace. It outwaits the claims that an interrupted `down --volumes` has deleted.
func (u *upgrade) look(ctx context.Context) error {
	live, err := u.list(ctx, allKinds()...)
	if err != nil {
		return err
	}
	if err := checkReturned(live); err != nil {
		return err
	}
	terminating := func(o *object) bool { return u.has(o) && o.GetDeletionTimestamp() != nil }
	if u.exists, err = u.checkNamespace(ctx, live); err != nil {
		return err
	}
	if u.before, err = u.read(live); err != nil {
		return err
	}
	for _, claim := range filter(live.of(kindClaim), terminating) {
		using := filter(u.before.workloads, func(w *workload) bool { return len(w.Pods) > 0 })
		if user := u.userOf(claim.GetName(), live, using); user != "" {
			return refused([]compose.Finding{refusal(keyOf(claim).String(), "was deleted, and is removed only when %s "+
				"no longer uses it: run `rookery compose down` first", user)})
		}
	}
	if slices.ContainsFunc(live.of(kindClaim), terminating) && !u.client.DryRun {
		if err := u.awaitClaims(ctx, terminating); err != nil {
			return err
		}
		return u.look(ctx)
	}
	return nil
}

// observe tells the site what the cluster has of the project.
func (u *upgrade) observe() error {
	claims, err := allTyped[v1.PersistentVolumeClaim](u.before.objects.of(kindClaim))
	if err != nil {
		return err
	}
	u.survey.Site.Claims = map[string]*v1.PersistentVolumeClaim{}
	for _, claim := range claims {
		u.survey.Site.Claims[claim.Name] = claim
	}
	if u.survey.Site.Services, err = allTyped[v1.Service](u.before.objects.of(kindService)); err != nil {
		return err
	}
	u.survey.Observe(u.before.homes())
	u.survey.Site.Several = u.before.shapes(u.model)
	u.survey.Site.Guests, u.survey.Site.Mounted = u.guests(), u.before.mounted()
	u.survey.Site.EmptyDirs = u.before.emptyDirs(u.model)
	u.survey.Site.WithoutTimeZone = u.before.withoutTimeZone()
	return nil
}

func (u *upgrade) translate(ctx context.Context) error {
	if err := u.observe(); err != nil {
		return err
	}
	if u.plan == nil {
		if err := u.decideFolders(ctx); err != nil {
			return err
		}
	}
	u.plan = translate.Translate(u.model, u.survey.Site)
	return nil
}

// provide pulls and builds, and makes the plan anew with the images.
func (u *upgrade) provide(ctx context.Context, services []string) error {
	if u.client.DryRun {
		for _, name := range u.survey.Missing(services) {
			u.note(servicePath(name), "no peer has its image yet: it would be pulled or built first")
		}
		return nil
	}
	began := time.Now()
	if err := u.survey.Provide(ctx, services, u.options.Images.Policy); err != nil {
		return err
	}
	if time.Since(began) > tick { // the cluster has moved on
		if err := u.look(ctx); err != nil {
			return err
		}
	}
	return u.translate(ctx)
}

func (u *upgrade) filler() fill.Filler {
	if u.client.Unattended != nil {
		return fill.Filler{
			API: u.api, Peers: importer{u.client.Unattended.Admin}, Tell: u.tell, Unpacked: true, Room: u.survey.Room,
		}
	}
	return fill.Filler{
		API: u.api, Peers: u.client.Peers, Tell: u.tell, Directory: u.model.WorkingDir, Down: len(u.before.workloads) == 0,
		Room: u.survey.Room, Files: u.survey.Site.Files,
	}
}

// beforeStart does what needs the namespace and the claims, and comes before any pod.
func (u *upgrade) beforeStart(ctx context.Context) error {
	u.survey.Expect(u.plan.Creates)
	u.survey.Settle(u.plan.Homes)
	u.survey.Site.Folders.Common = u.plan.Common
	if err := u.survey.Save(ctx); err != nil {
		return err
	}
	if err := u.exposeFolders(); err != nil {
		return err
	}
	if u.options.BeforeStart != nil {
		if err := u.options.BeforeStart(ctx, u.plan); err != nil {
			return err
		}
	}
	return u.merge(ctx, func() error {
		if err := u.registerFolders(ctx); err != nil {
			return err
		}
		if err := u.filler().Run(ctx, u.plan); err != nil {
			return err
		}
		return u.attachFolders(ctx)
	})
}
