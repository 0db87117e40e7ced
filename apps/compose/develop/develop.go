// Package develop is `rookery compose watch`: it follows the files that the services name under develop.watch, and
// decides what to copy, rebuild, restart and run. Package deploy does that to the containers.
package develop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/fsnotify/fsnotify"
	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

// Containers are those of the project. [deploy.Development] is one. Sync and Exec fail with [deploy.ErrNotRunning] if
// the service has none that runs.
type Containers interface {
	// Sync makes paths of a service's containers, which are the keys, like those files of this machine.
	Sync(ctx context.Context, service string, files map[string]string) error
	Exec(ctx context.Context, service string, hook types.ServiceHook) error
	Restart(ctx context.Context, services []string) error
	Rebuild(ctx context.Context, services []string) error
}

// Options say what is watched, and who hears of it. The functions are required, and may be called concurrently.
type Options struct {
	Services []string
	// NoBuild refuses the action rebuild.
	NoBuild bool
	// Resolve follows the symbolic links in an absolute path, which need not exist.
	Resolve func(path string) (string, error)
	// Say gets what is done, Warn what went wrong without ending the watch, and Debug the details.
	Say, Warn, Debug func(line string)
}

// retry is how often changes are offered to a service whose containers do not run.
const retry = 2 * time.Second

// Watcher follows the files of a project.
type Watcher struct {
	Options
	tree tree
	// pending is by service. Work stays there while no container runs.
	pending map[string]*work
}

// work is what changes ask of one service.
type work struct {
	files            map[string]string // by their targets
	execs            []*rule
	rebuild, restart bool
	delayed          bool
}

// Listen checks the rules, and notes changes from now on, so that an edit during the first build is not missed.
// The caller closes the watcher.
func Listen(model *types.Project, o Options) (*Watcher, error) {
	w := &Watcher{Options: o, tree: tree{warn: o.Warn, changed: map[change]bool{}}, pending: map[string]*work{}}
	for _, name := range o.Services {
		rules, err := rulesOf(model.Services[name], o)
		if err != nil {
			return nil, fmt.Errorf("services.%s.develop.watch: %w", name, err)
		}
		w.tree.rules = append(w.tree.rules, rules...)
	}
	if len(w.tree.rules) == 0 {
		return nil, errors.New("none of the selected services is configured for watch: give one the key develop.watch")
	}
	var err error
	if w.tree.inotify, err = fsnotify.NewWatcher(); err != nil {
		return nil, fmt.Errorf("watch files: %w; check the sysctl fs.inotify.max_user_instances", err)
	}
	if err := w.tree.watchAll(func(*rule) bool { return false }); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// Close ends the listening. Run must have returned.
func (w *Watcher) Close() error { return w.tree.inotify.Close() }

// Run acts on changes until ctx ends, and then returns nil. An action that fails is only warned of.
func (w *Watcher) Run(ctx context.Context, containers Containers) error {
	// `up` may have mounted live folders since Listen.
	if err := w.tree.watchAll(func(r *rule) bool { return r.InitialSync }); err != nil {
		return err
	}
	for c := range w.tree.changed {
		w.addCopy(c)
	}
	clear(w.tree.changed)
	w.act(ctx, containers)
	w.Say("Watch enabled")
	defer w.Say("Watch disabled")

	batches, again := make(chan map[change]bool), time.Tick(retry)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return w.tree.run(ctx, batches) })
	for {
		select {
		case <-ctx.Done():
			return group.Wait()
		case <-again:
			w.act(ctx, containers)
		case batch := <-batches:
			began := time.Now()
			for c := range batch {
				w.add(c)
			}
			w.act(ctx, containers)
			w.Debug(fmt.Sprintf("batch complete: %d changes in %s", len(batch), time.Since(began).Round(time.Millisecond)))
		}
	}
}

// addCopy returns the work of the change's service, with the copy that the change needs, if any.
func (w *Watcher) addCopy(c change) *work {
	todo := cmp.Or(w.pending[c.rule.service], &work{files: map[string]string{}})
	if target := c.rule.target(c.file); target != "" {
		todo.files[target] = c.file
	}
	w.pending[c.rule.service], todo.delayed = todo, false
	return todo
}

func (w *Watcher) add(c change) {
	switch todo := w.addCopy(c); c.rule.Action {
	case types.WatchActionRebuild:
		todo.rebuild = true
	case types.WatchActionRestart, types.WatchActionSyncRestart:
		todo.restart = true
	case types.WatchActionSyncExec:
		if !slices.Contains(todo.execs, c.rule) {
			todo.execs = append(todo.execs, c.rule)
		}
	}
}

// act does the pending work in Docker Compose's order: rebuilds, copies, restarts, commands.
func (w *Watcher) act(ctx context.Context, containers Containers) {
	if services := w.services(func(todo *work) bool { return todo.rebuild }); len(services) > 0 {
		w.Say(fmt.Sprintf("Rebuilding service(s) %q after changes were detected...", services))
		if w.succeeded(ctx, "rebuild "+strings.Join(services, ", "), containers.Rebuild(ctx, services)) {
			w.Say(fmt.Sprintf("service(s) %q successfully built", services))
		}
	}
	waiting := map[string]*work{}
	for _, service := range w.services(func(todo *work) bool { return len(todo.files) > 0 }) {
		if todo := w.pending[service]; w.sync(ctx, containers, service, todo) {
			waiting[service] = &work{files: todo.files, execs: todo.execs, restart: todo.restart, delayed: true}
			todo.restart, todo.execs = todo.restart && !todo.delayed, nil // one restart, so that it can get them
		}
	}
	if services := w.services(func(todo *work) bool { return todo.restart }); len(services) > 0 {
		if w.succeeded(ctx, "restart "+strings.Join(services, ", "), containers.Restart(ctx, services)) {
			w.Say(fmt.Sprintf("service(s) %q restarted", services))
		}
	}
	for _, r := range w.tree.rules {
		if todo := w.pending[r.service]; todo != nil && slices.Contains(todo.execs, r) {
			w.succeeded(ctx, "run the command of service "+r.service, containers.Exec(ctx, r.service, r.Exec))
		}
	}
	w.pending = waiting
}

// sync copies the files of a service, and reports whether they have to wait for a container that runs.
func (w *Watcher) sync(ctx context.Context, containers Containers, service string, todo *work) (wait bool) {
	if !todo.delayed {
		w.Say(fmt.Sprintf("Syncing service %q after %d changes were detected", service, len(todo.files)))
		w.Debug("changed: " + strings.Join(slices.Sorted(maps.Values(todo.files)), ", "))
	}
	err := containers.Sync(ctx, service, todo.files)
	switch wait = errors.Is(err, deploy.ErrNotRunning); {
	case wait && !todo.delayed:
		w.Warn(fmt.Sprintf("service %s is not running, and gets the changes when it is. If it cannot start without them, "+
			"run `rookery compose up -d --build %[1]s`", service))
	case wait:
	case !w.succeeded(ctx, "sync service "+service, err):
		todo.restart, todo.execs = false, nil
	case todo.delayed:
		w.Say(fmt.Sprintf("Synced service %q, which runs again", service))
	}
	return wait
}

// services are those with such pending work, sorted.
func (w *Watcher) services(with func(*work) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.pending)), func(name string) bool { return !with(w.pending[name]) })
}

func (w *Watcher) succeeded(ctx context.Context, doing string, err error) bool {
	if err != nil && ctx.Err() == nil {
		w.Warn(fmt.Sprintf("could not %s: %v", doing, err))
	}
	return err == nil
}
