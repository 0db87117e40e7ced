package compose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// writeOut is `config --write-to`: it writes the files that the cluster has of a project into a directory.
func (s *session) writeOut(ctx context.Context, dir string) error {
	project, err := s.storedProject(ctx)
	if err != nil {
		return err
	}
	for _, lack := range project.Lacks {
		s.report().line(printable.Line(fmt.Sprintf("Warning: project %s lacks %s", project.Name, lack)))
	}
	if len(project.Files) == 0 {
		return errors.New("nothing was written: `up` in the project's directory stores its files")
	}
	to := projectdir.Directory{DataDir: os.Getenv(handover.DataDir)}
	if to.Path, err = filepath.Abs(dir); err != nil {
		return err
	}
	project.Files = project.FilesFor(to.Path)
	fmt.Fprintf(s.Out, "The files of project %s go to:\n", project.Name)
	differing, err := to.Announce(s.Out, project.Files)
	if omitted := project.Omitted(); omitted != "" && err == nil {
		fmt.Fprintf(s.Out, "The cluster does not have: %s.\n", omitted)
	}
	if err != nil || s.dryRun {
		return err
	}
	if project.EditedBy != "" {
		what := fmt.Sprintf("%q, who is no administrator, has changed these files: read them before you run `up`", project.EditedBy)
		if s.yes {
			s.report().line("Warning: " + what)
		} else if !s.canAsk() || !isYes(s.ask(ctx, "Warning: "+what+"\nWrite them? [y/N] ")) {
			return fmt.Errorf("nothing was written, because %s. --yes writes them", what)
		}
	}
	if err := to.Write(project.Files); err != nil {
		return err
	} else if differing > 0 {
		return fmt.Errorf("files that differ from the cluster's were left alone (%d): name an empty directory to compare them", differing)
	}
	next := "up -d` there manages it."
	if len(project.Folders) > 0 {
		next = "up -d --folders=live` there, as root on a peer, moves its live folders there too."
	}
	_, err = fmt.Fprintln(s.Out, printable.Line("They are written. `"+project.Command()+" "+next))
	return err
}

func (s *session) storedProject(ctx context.Context) (none projectdir.Project, _ error) {
	if s.files.Name == "" || len(s.files.Files) > 0 {
		return none, errors.New("--write-to reads no Compose file: name the project with -p, which `rookery compose ls -a` lists")
	}
	_, project, err := s.find(ctx, nil)
	if err != nil {
		return none, err
	}
	client, err := s.client()
	if err != nil {
		return none, err
	}
	api, err := kubernetes.NewForConfig(client.Config)
	if err != nil {
		return none, fmt.Errorf("read kubeconfig: %w", err)
	}
	return projectdir.Read(ctx, api, project.Namespace)
}
