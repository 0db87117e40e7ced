package deploy

import (
	"context"
	"fmt"
	"io"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/filecopy"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// Development does to the containers of a project that is up what `watch` asks for.
type Development struct {
	Project *Project
	Model   *types.Project
	// Prune removes the images that a rebuild has replaced from this machine's Podman.
	Prune bool
	// Progress gets the output of builds; nil: nobody. Stdout and Stderr get that of commands.
	Progress, Stdout, Stderr io.Writer
}

// Resolver returns a function that follows the symbolic links in a path of a project. It refuses a link that a container
// may have made, and that leads out of that container's directory.
func (c Client) Resolver(model *types.Project) (func(path string) (string, error), error) {
	dirs, err := binds.Exposed(model, c.DataDir)
	return func(path string) (string, error) {
		resolved, _, err := dirs.Resolve(path)
		return resolved, err
	}, err
}

// running returns the replicas of a service that run. Without any, the error is [ErrNotRunning].
func (d Development) running(ctx context.Context, service string) ([]container.Container, error) {
	all, err := d.Project.Containers(ctx, []string{service})
	all = filter(all, func(c container.Container) bool { return !c.OneOff && c.Runs() })
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("service %q %w", service, ErrNotRunning)
	}
	return all, err
}

// Sync copies files of this machine to the paths that are their keys, in each replica that runs. It deletes the paths of
// those that are gone. The copies belong to the container's user.
func (d Development) Sync(ctx context.Context, service string, files map[string]string) error {
	all, err := d.running(ctx, service)
	if err != nil {
		return err
	}
	dirs, err := binds.Exposed(d.Model, d.Project.client.DataDir)
	if err != nil {
		return err
	}
	for _, c := range all { // in turn, since they may share a volume
		to := d.Project.tarIn(ctx, c)
		uid, gid := to.user()
		if err := (filecopy.Mirror{Files: files, WithDir: dirs.With}).Into(ctx, to, archive.Owner{UID: uid, GID: gid}); err != nil {
			return err
		}
	}
	return nil
}

// Remove makes tarIn a [filecopy.Remover].
func (t tarIn) Remove(ctx context.Context, files ...string) error {
	code, said, err := t.run(ctx, Streams{}, append([]string{"rm", "-rf", "--"}, files...)...)
	if code != 0 {
		err = fmt.Errorf("container %s: %s", t.Name, said)
	}
	return err
}

// Exec runs a command in each replica of a service that runs.
func (d Development) Exec(ctx context.Context, service string, hook types.ServiceHook) error {
	all, err := d.running(ctx, service)
	if err != nil {
		return err
	}
	variables := hook.Environment.Resolve(d.Model.Environment.Resolve).ToMapping().Values()
	o := podoptions.Exec{User: hook.User, WorkDir: hook.WorkingDir, Env: variables}
	return each(all, func(_ int, c container.Container) error {
		return d.Project.Exec(ctx, c, hook.Command, o, Streams{Stdout: d.Stdout, Stderr: d.Stderr})
	})
}

// Restart restarts services, and those that depend on them with `restart: true`.
func (d Development) Restart(ctx context.Context, services []string) error {
	d.Project.FlushFiles(ctx)
	return d.Project.Restart(ctx, Scope{Named: services, Enabled: d.Model.ServiceNames()}, false, nil)
}

// Rebuild builds the images of services, and replaces their containers. It leaves their dependencies alone.
func (d Development) Rebuild(ctx context.Context, services []string) error {
	err := d.Project.Up(ctx, d.Model, UpOptions{
		Services: services, NoDeps: true, ForceRecreate: true, IgnoreOrphans: true,
		Images: ImageOptions{Policy: images.Policy{Build: true}, Progress: d.Progress},
	})
	if err != nil || !d.Prune {
		return err
	}
	builder := images.Builder{Peer: d.Project.client.LocalPeer, Socket: d.Project.client.Podman}
	for _, service := range services {
		if err := builder.Prune(ctx, d.Project.Namespace, service); err != nil {
			d.Project.warn(servicePath(service), "its earlier images stay: %v", err)
		}
	}
	return nil
}
