package compose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/kubectl/pkg/cmd/cp"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/compose/deploy"
	"github.com/rundigitalplatform/rookery/podoptions"
)

func cpCommand(s *session) *cobra.Command {
	var index int
	var all, archive bool
	c := &cobra.Command{
		Use: "cp SOURCE DESTINATION", Short: "Copy files into or out of a container", Args: cobra.ExactArgs(2),
		Example: "  rookery compose cp dump.sql db:/tmp\n  rookery compose cp web:/var/log/app.log .",
		Long:    "One of the two is SERVICE:PATH. The other may be - for a tar archive. The container needs tar.",
	}
	f := c.Flags()
	f.IntVar(&index, "index", 0, "the `number` of the replica (default: into all, out of the first)")
	f.BoolVar(&all, "all", false, "also into the containers of run")
	f.BoolVarP(&archive, "archive", "a", false, "keep the owners of files that are copied into a container")
	missingFlags(f, "name the file that the link leads to", "follow-link,L")
	c.RunE = func(c *cobra.Command, args []string) error {
		from, source := cutService(args[0])
		to, destination := cutService(args[1])
		if (from == "") == (to == "") {
			return errors.New("one of the two must be SERVICE:PATH, and the other a path on this machine")
		}
		_, project, err := s.find(c.Context(), []string{from + to})
		if err != nil {
			return err
		}
		first, err := project.Container(c.Context(), from+to, index)
		if errors.Is(err, deploy.ErrNotRunning) {
			return fmt.Errorf("%w. Without starting it, `rookery compose run --rm -T --no-deps --entrypoint cat %s PATH >FILE` "+
				"reads a file of its volumes, and `--entrypoint tee %[2]s PATH <FILE >/dev/null` writes one", err, from+to)
		} else if err != nil || s.dryRun {
			return err
		}
		copier := copier{s, c, project, archive}
		if from != "" {
			return copier.out(c.Context(), first, source, destination)
		}
		containers, err := project.Containers(c.Context(), []string{to})
		for _, each := range containers {
			chosen := each.Name == first.Name ||
				index == 0 && source != "-" && each.State == deploy.Running && (all || !each.OneOff)
			if err == nil && chosen {
				err = copier.in(c.Context(), each, source, destination)
			}
		}
		return err
	}
	return c
}

// cutService splits SERVICE:PATH. A path in a container is from its root.
func cutService(arg string) (service, file string) {
	service, file, found := strings.Cut(arg, ":")
	if !found || strings.HasPrefix(arg, ".") || strings.Contains(service, "/") {
		return "", arg
	}
	return service, "/" + strings.TrimLeft(file, "/")
}

// copier gives `kubectl cp` the meaning of Docker's paths.
type copier struct {
	*session
	command *cobra.Command
	project *deploy.Project
	owners  bool
}

func (k copier) in(ctx context.Context, c deploy.Container, source, destination string) error {
	if source == "-" {
		streams := deploy.Streams{Stdin: k.In, Stderr: k.ErrOut}
		return k.project.Exec(ctx, c, []string{"tar", "-xf", "-", "-C", destination}, podoptions.Exec{}, streams)
	}
	// kubectl copies into a directory that exists under the source's last name, which is "." for its contents.
	if !filepath.IsAbs(source) {
		source = "./" + source
	}
	return k.run(c, source, k.project.Namespace+"/"+c.Pod+":"+destination)
}

func (k copier) out(ctx context.Context, c deploy.Container, source, destination string) error {
	if destination == "-" {
		command := []string{"tar", "-cf", "-", "-C", path.Dir(source), "--", path.Base(source)}
		return k.project.Exec(ctx, c, command, podoptions.Exec{}, deploy.Streams{Stdout: k.Out, Stderr: k.ErrOut})
	}
	// kubectl succeeds although tar has found nothing.
	err := k.project.Exec(ctx, c, []string{"test", "-e", source}, podoptions.Exec{}, deploy.Streams{Stderr: k.ErrOut})
	if ended, ok := errors.AsType[*deploy.ExitError](err); ok && ended.Code == 1 {
		return fmt.Errorf("container %s has no %s", c.Name, source)
	}
	if info, err := os.Stat(destination); err == nil && info.IsDir() {
		destination = filepath.Join(destination, path.Base(source))
	}
	return k.run(c, k.project.Namespace+"/"+c.Pod+":"+source, destination)
}

func (k copier) run(c deploy.Container, source, destination string) error {
	o := cp.NewCopyOptions(k.IOStreams)
	o.ErrOut = tarErrors{k.report()}
	o.Container, o.NoPreserve = c.Container, !k.owners
	factory := util.NewFactory(util.NewMatchVersionFlags(k.cluster))
	if err := o.Complete(factory, k.command, []string{source, destination}); err != nil {
		return err
	}
	if err := o.Run(); err != nil {
		return fmt.Errorf("copy with tar in container %s: %w", c.Name, err)
	}
	k.report().Progress("Container", c.Name, "Copied")
	return nil
}

// tarErrors prints what tar says, but for its note on every absolute path.
type tarErrors struct{ *printer }

func (t tarErrors) Write(b []byte) (int, error) {
	for line := range strings.Lines(string(b)) {
		if !strings.Contains(strings.ToLower(line), "removing leading") {
			t.line(strings.TrimSpace(line))
		}
	}
	return len(b), nil
}
