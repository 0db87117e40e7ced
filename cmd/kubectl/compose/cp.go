package compose

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
)

func cpCommand(s *session) *cobra.Command {
	var o deploy.CopyOptions
	c := &cobra.Command{
		Use: "cp SOURCE DESTINATION", Short: "Copy files into or out of a container", Args: cobra.ExactArgs(2),
		Example: "  rookery compose cp dump.sql db:/tmp\n  rookery compose cp web:/var/log/app.log .",
		Long: "One of the two is SERVICE:PATH. The other may be - for a tar archive. " +
			"Modes, times, hard links and symbolic links are kept. The container has to run.",
	}
	f := c.Flags()
	f.IntVar(&o.Index, "index", 0, "the `number` of the replica (default: into all, out of the first)")
	f.BoolVar(&o.All, "all", false, "also into the containers of run")
	f.BoolVarP(&o.Owners, "archive", "a", false, "keep the owners of the files, setuid bits and devices")
	missingFlags(f, "name the file that the link leads to", "follow-link,L")
	c.RunE = func(c *cobra.Command, args []string) error {
		from, source := cutService(args[0])
		to, destination := cutService(args[1])
		if (from == "") == (to == "") {
			return errors.New("one of the two must be SERVICE:PATH, and the other a path on this machine")
		}
		_, project, err := s.findEach(c.Context(), []string{from + to})
		if err != nil {
			return err
		}
		o.Source, o.Destination, o.Stdin, o.Stdout = source, destination, s.In, s.Out
		if from != "" {
			return project.CopyOut(c.Context(), from, o)
		}
		return project.CopyIn(c.Context(), to, o)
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
