package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// UpOptions are the flags of `up`. The zero value brings the whole project up, and returns when it has started.
type UpOptions struct {
	// Services are brought up with those that they depend on, unless NoDeps is set; none: all.
	Services []string
	NoDeps   bool
	// RemoveOrphans removes the services that the files no longer have, and IgnoreOrphans does not mention them.
	RemoveOrphans, IgnoreOrphans bool
	// ForceRecreate replaces the containers of Services although nothing has changed, and RecreateDeps those of their
	// dependencies. NoRecreate leaves all as they are, although something has.
	ForceRecreate, RecreateDeps, NoRecreate bool
	// RenewAnonymous gives Services new anonymous volumes.
	RenewAnonymous bool
	// NoStart leaves the services stopped that do not run yet, or that are recreated.
	NoStart bool
	Images  ImageOptions
	Wait    Wait
	// Attach, if not nil, has Up follow what the containers write from now on, until all have ended.
	Attach *LogOptions
	// Files, if not nil, are stored with the project before anything else of it changes. If they have none, those of an
	// earlier `up` are deleted.
	Files   *compose.Files
	Console ConsoleOptions
	Found   FoundOptions
	// Folders, if not "", changes the project's [compose.Folders.Mode]. Otherwise an absolute path that has data becomes a
	// live folder only if Agrees, which may be nil, says so. It may also be [compose.ImportedFolders] or
	// [compose.RemoteFolders].
	Folders string
	Agrees  func(path string) bool
	// Restarts is as Agrees, for a directory that has live folders of other projects in it. These become parts of it, for
	// which their services are recreated.
	Restarts func(path string, projects []string) bool
	// Splits is as Agrees, for new folders that share hard-linked files. cost is for a person.
	Splits func(cost string) bool
	// Unwatches is as Splits, for a new folder that programs watch with inotify.
	Unwatches func(cost string) bool
	// Started, if not nil, is called when the containers have.
	Started func(*compose.Plan)
	// Amend, if not nil, may change the plan before it is tried. BeforeStart runs when all but the workloads is applied.
	Amend, BeforeStart func(context.Context, *compose.Plan) error

	oneOff string // the service of which `run` makes a container
}

// Up makes the cluster run a project. It writes only what differs, and changes nothing if any of it would be refused:
// the error is then a [*RefusedError].
func (p *Project) Up(ctx context.Context, model *types.Project, o UpOptions) error {
	services, err := Selection(model, o.Services, o.NoDeps)
	if err != nil {
		return err
	}
	u, err := p.prepare(ctx, model, services, o)
	if err != nil {
		return err
	}
	if err := u.selectChanges(); err != nil {
		return err
	}
	if err := u.rehearse(ctx); err != nil {
		return err
	}
	if o.RenewAnonymous && !p.client.DryRun { // what is left is planned anew
		if len(o.Services) > 0 {
			services = o.Services
		}
		if err := u.refuseImpossible(ctx); err != nil {
			return err
		}
		if err := u.removeAnonymous(ctx, services); err != nil {
			return err
		}
		o.RenewAnonymous, o.Images = false, ImageOptions{Progress: o.Images.Progress}
		return p.Up(ctx, model, o)
	}
	if err := u.commit(ctx); err != nil {
		return err
	}
	return u.finish(ctx)
}

// commit writes what was rehearsed, behind a checkpoint.
func (u *upgrade) commit(ctx context.Context) error {
	if err := u.settle(); err != nil {
		return err
	}
	if err := u.refuseImpossible(ctx); err != nil {
		return err
	}
	u.tellNotes()
	if err := u.arm(ctx); err != nil {
		return err
	}
	err := u.carryOut(ctx)
	if err != nil {
		u.disarm(ctx, !u.begun)
	}
	u.closeFiles(ctx, err)
	return err
}

// ErrNoService reports that a [Selection] is empty.
var ErrNoService = errors.New("no service selected: the files have none, or each needs a --profile")

// Selection returns the services that `up` starts for those that were named, sorted.
func Selection(model *types.Project, named []string, noDeps bool) ([]string, error) {
	policy := types.IncludeDependencies
	if noDeps {
		policy = types.IgnoreDependencies
	}
	selected, err := model.WithSelectedServices(named, policy)
	if err != nil {
		return nil, err
	}
	if len(selected.Services) == 0 {
		return nil, ErrNoService
	}
	return selected.ServiceNames(), nil
}

func (u *upgrade) recreates(w *workload) bool {
	getsEdit := func(f compose.Fill) bool { return f.Edit != nil && w.mounts(f.Claim) }
	if !u.options.NoRecreate && slices.ContainsFunc(u.plan.Fills, getsEdit) {
		return true
	}
	if len(u.options.Services) == 0 || w.runsAny(u.options.Services) {
		return u.options.ForceRecreate
	}
	return u.options.RecreateDeps
}

// carryOut writes the changes: the namespace, all that pods need, and then the workloads in the order of the plan.
func (u *upgrade) carryOut(ctx context.Context) error {
	// The record comes before all else in the namespace, so that whatever an interrupted `up` leaves is the project's.
	isBase := func(c *change) bool {
		return c.want.GetKind() == kindNamespace || c.key() == key{kindConfigMap, recordName}
	}
	for _, c := range filter(u.changes, isBase) {
		if err := u.write(ctx, c); err != nil {
			return err
		}
		u.announceObject(c)
	}
	if err := u.storeFiles(ctx); err != nil {
		return err
	}
	leaving := u.leaving
	for _, c := range filter(u.changes, func(c *change) bool { return c.action == replace && c.running != nil }) {
		leaving = append(leaving, c.running)
	}
	if err := u.remove(ctx, leaving, u.options.Wait.Grace); err != nil {
		return err
	}
	write := func(_ int, c *change) error {
		if err := u.write(ctx, c); err != nil && !u.doesWithout(c, err) {
			return err
		}
		u.announceObject(c)
		return nil
	}
	err := each(filter(u.changes, func(c *change) bool { return !isBase(c) && c.planned == nil && !u.isOptional(c) }), write)
	for i, c := range filter(u.changes, u.isOptional) { // these get what is left of a quota, the lowest numbers first
		if err == nil {
			err = write(i, c)
		}
	}
	if err == nil && !u.client.DryRun {
		err = u.beforeStart(ctx)
	}
	if err != nil {
		return err
	}
	for _, c := range filter(u.changes, func(c *change) bool { return c.planned != nil }) {
		u.begun = true
		if err := u.writeWorkload(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (u *upgrade) announceObject(c *change) {
	status := map[action]string{create: "Created", update: "Updated", replace: "Recreated"}[c.action]
	switch kind := c.want.GetKind(); {
	case c.action == keep:
	case kind == kindClaim:
		u.progress("Volume", alias.InProject(c.want), status)
	case kind == kindIngress || u.client.DryRun:
		u.progress(kind, c.want.GetName(), status)
	}
}

// finish waits for the workloads, and meanwhile prunes and follows their logs.
func (u *upgrade) finish(ctx context.Context) error {
	var keys []key
	for _, c := range u.changes {
		if c.planned != nil && !u.options.NoStart {
			keys = append(keys, c.key())
		}
	}
	var pruning errgroup.Group
	pruning.Go(func() error { return u.prune(ctx) })
	starter := u.starter(u.before, keys, u.options.Wait)
	starter.services, starter.alone, starter.hopeless = u.services, u.options.NoDeps, u.blocked
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error {
		err := cmp.Or(starter.run(running), u.awaitCreated(running))
		u.disarm(ctx, err == nil && len(keys) > 0)
		if err = cmp.Or(u.blocked(ctx), err); err == nil {
			err = u.releaseFolders(ctx, u.before.objects)
			u.FlushFiles(ctx) // a database is mounted once it has a pod
		}
		if err == nil {
			err = u.pruneReplicas(ctx)
		}
		if err == nil {
			err = u.noteUnusedClaims(ctx)
		}
		if err == nil && u.options.Started != nil {
			u.options.Started(u.plan)
		}
		return err
	})
	if u.options.Attach != nil && !u.client.DryRun && len(keys) > 0 {
		group.Go(func() error { return u.followLogs(running, *u.options.Attach, starter.before) })
	}
	err := group.Wait()
	if failed := pruning.Wait(); failed != nil && err == nil {
		return fmt.Errorf("the project is up, but what it no longer needs is not all removed: %w", failed)
	}
	return err
}

// workloadsOf are the keys of the workloads that run these services in a plan.
func workloadsOf(plan *compose.Plan, services []string) (keys []key) {
	for _, s := range plan.Services {
		if slices.Contains(services, s.Name) {
			keys = append(keys, key{s.Kind, s.Workload})
		}
	}
	return keys
}
