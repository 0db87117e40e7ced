package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/filecopy"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// CopyOptions are the arguments of `cp`.
type CopyOptions struct {
	// The container's path is absolute. The other may be "-", for a tar archive on Stdin or Stdout.
	Source, Destination string
	Stdin               io.Reader
	Stdout              io.Writer
	// Index chooses a replica; 0: into all, out of the first. All also copies into the containers of `run`.
	Index int
	All   bool
	// Owners keeps the owners of the files. Otherwise they become the container's user, or this process's.
	Owners bool
}

func (o CopyOptions) owner(uid, gid int) *archive.Owner {
	if o.Owners {
		return nil
	}
	return &archive.Owner{UID: uid, GID: gid}
}

// CopyOut copies files out of a running container, as `docker compose cp` does.
func (p *Project) CopyOut(ctx context.Context, service string, o CopyOptions) error {
	c, err := p.Container(ctx, service, o.Index)
	switch {
	case err != nil || p.client.DryRun:
	case o.Destination == "-":
		err = filecopy.StreamOut(ctx, p.tarIn(ctx, c), o.Source, o.Stdout)
	default:
		err = filecopy.Out(ctx, p.tarIn(ctx, c), o.Source, o.Destination, o.owner(os.Geteuid(), os.Getegid()))
		if err == nil {
			p.progress("Container", c.Name, "Copied")
		}
	}
	dir, name := path.Split(path.Clean(o.Source))
	return copyError(err, c, fmt.Sprintf(byRun+"-cf - -C %q %q | tar -xpf -", service, dir, cmp.Or(name, ".")),
		fmt.Sprintf("%.12s:%q %q", c.ID, o.Source, o.Destination))
}

// CopyIn is [Project.CopyOut] the other way.
func (p *Project) CopyIn(ctx context.Context, service string, o CopyOptions) error {
	explain := func(err error, c container.Container) error {
		return copyError(err, c, fmt.Sprintf("tar -cf - FILES | "+byRun+"-xpf - -C DIRECTORY", service),
			fmt.Sprintf("%q %.12s:%q", o.Source, c.ID, o.Destination))
	}
	first, err := p.Container(ctx, service, o.Index)
	if err != nil || p.client.DryRun {
		return explain(err, first)
	} else if o.Source == "-" {
		return explain(filecopy.StreamIn(ctx, p.tarIn(ctx, first), o.Stdin, o.Destination), first)
	}
	all, err := p.Containers(ctx, []string{service})
	if err != nil {
		return err
	}
	others := filter(all, func(c container.Container) bool {
		return o.Index == 0 && c.PodName() != first.PodName() && c.State != container.Removing && (!c.OneOff || o.All && c.Runs())
	})
	for _, c := range append([]container.Container{first}, others...) {
		if !c.Runs() {
			p.warn(servicePath(service), "container %s is %s, and gets no copy", c.Name, stateOf(c))
			continue
		}
		to := p.tarIn(ctx, c)
		if err := filecopy.In(ctx, to, o.Source, o.Destination, o.owner(to.user())); err != nil {
			return explain(err, c)
		}
		p.progress("Container", c.Name, "Copied")
	}
	return nil
}

const byRun = "rookery compose run --rm -T --no-deps --entrypoint tar %s "

// errNoTools is about an image without tar or test, where [carried.FileTools] does not run.
var errNoTools = errors.New("its peer cannot supply one: a security policy forbids it")

// copyError adds the command that works where `cp` cannot: a pipeline with `run`, or these arguments of `podman cp`.
func copyError(err error, c container.Container, pipeline, podman string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotRunning):
		return fmt.Errorf("%w. `cp` needs a running container. Without one, this reaches its named volumes and "+
			"bind mounts: `%s`; `rookery volumes export` also reads an anonymous volume", err, pipeline)
	case errors.Is(err, errNoTools):
		return fmt.Errorf("%w. Run `podman cp %s` as root on %s, or get a whole volume with `rookery volumes export`",
			err, podman, c.Peer)
	case c.Name == "":
		return err
	}
	return fmt.Errorf("the copy has failed: %w", err)
}

// tarIn is a [filecopy.Container].
type tarIn struct {
	project *Project
	container.Container
	tools []string // what comes before each command
}

// tarIn uses the peer's tools if they start, and else the image's. Any other failure recurs with the next command.
func (p *Project) tarIn(ctx context.Context, c container.Container) tarIn {
	t := tarIn{p, c, []string{carried.FileTools}}
	if works, err := t.Test(ctx, "-d", "/"); err != nil || !works {
		t.tools = nil
	}
	return t
}

func (t tarIn) Resolve(ctx context.Context, file string) (string, error) {
	var target strings.Builder
	code, said, err := t.run(ctx, Streams{Stdout: &target}, "readlink", "-f", file)
	if code != 0 {
		err = fmt.Errorf("container %s: resolve %s: %s", t.Name, file, said)
	}
	return strings.TrimSuffix(target.String(), "\n"), err
}

func (t tarIn) Test(ctx context.Context, operator, file string) (bool, error) {
	code, _, err := t.run(ctx, Streams{}, "test", operator, file)
	return code == 0, err
}

func (t tarIn) Tar(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
	code, said, err := t.run(ctx, Streams{Stdin: stdin, Stdout: stdout}, append([]string{"tar"}, args...)...)
	if err != nil {
		return err
	}
	// GNU tar has the code 1 for a log that grows, and BusyBox's for any error.
	failed := slices.ContainsFunc(strings.Split(said, "\n"), func(line string) bool {
		return !strings.HasSuffix(line, ": file changed as we read it") && !strings.HasSuffix(line, ": socket ignored")
	})
	if code > 1 || code == 1 && failed {
		return fmt.Errorf("container %s: %s", t.Name, cmp.Or(said, fmt.Sprintf("tar has ended with code %d", code)))
	}
	for line := range strings.Lines(said) {
		t.project.warn(servicePath(t.Service), "%s", strings.TrimSpace(line))
	}
	return nil
}

// run returns the exit code and the standard error of a command.
func (t tarIn) run(ctx context.Context, streams Streams, command ...string) (code int, said string, _ error) {
	var stderr strings.Builder
	streams.Stderr = &stderr
	o := podoptions.Exec{Env: []string{"LC_ALL=C", "GOMAXPROCS=1"}}  // threads count towards pids_limit
	if uid, _ := t.user(); uid != 0 && podoptions.HasRoot(&t.Spec) { // as in Docker, a copy reaches all files
		o.User = "0"
	}
	err := t.project.Exec(ctx, t.Container, slices.Concat(t.tools, command), o, streams)
	ended, ok := errors.AsType[*ExitError](err)
	switch {
	case err == nil:
	case ok && ended.Reason == "" && ended.Code != killedCode:
		code = ended.Code
	case ok && ended.Code == 127 && strings.Contains(ended.Reason, "$PATH"):
		return 0, "", fmt.Errorf("container %s has no %s, and %w", t.Name, command[0], errNoTools)
	case !errors.Is(err, io.ErrClosedPipe) && t.hasEnded(ctx):
		return 0, "", fmt.Errorf("the copy has failed, because container %s %w any more", t.Name, ErrNotRunning)
	default:
		return 0, "", err
	}
	return code, strings.TrimSpace(stderr.String()), nil
}

// hasEnded waits a moment for the status of a container to say that it has ended, as in a crash loop.
func (t tarIn) hasEnded(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, tellAfter)
	defer cancel()
	return t.project.until(ctx, func(s *snapshot) (bool, error) {
		return !slices.ContainsFunc(s.containers(nil), func(c container.Container) bool { return c.ID == t.ID && c.Runs() }), nil
	}) == nil
}

// user is that of the container's first process.
func (t tarIn) user() (uid, gid int) {
	if user := t.Status.User; user != nil && user.Linux != nil {
		return int(user.Linux.UID), int(user.Linux.GID)
	}
	return 0, 0
}
