package compose

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
)

type projectRow struct{ Name, Status, ConfigFiles string }

func lsCommand(s *session) *cobra.Command {
	var all, quiet bool
	var format, filter string
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the cluster's projects", Example: "  rookery compose ls -a",
	}
	f := c.Flags()
	f.BoolVarP(&all, "all", "a", false, "also those of which nothing runs")
	f.BoolVarP(&quiet, "quiet", "q", false, "print only their names")
	f.StringVar(&filter, "filter", "", "only those whose name matches a regular expression, written `name=PATTERN`")
	choiceFlag(f, &format, "format", "the output", "table", "json")
	c.RunE = func(c *cobra.Command, _ []string) error {
		text, byName := strings.CutPrefix(filter, "name=")
		pattern, err := regexp.Compile(text)
		if err != nil || filter != "" && !byName {
			return fmt.Errorf("--filter %s: write it as name=PATTERN, with a regular expression", filter)
		}
		client, err := s.client()
		if err != nil {
			return err
		}
		own, _, err := s.cluster.ToRawKubeConfigLoader().Namespace()
		if err != nil {
			return fmt.Errorf("read kubeconfig: %w", err)
		}
		projects, err := client.Projects(c.Context(), own)
		if err != nil {
			return err
		}
		var rows []projectRow
		for _, p := range projects {
			var states []string
			for _, state := range slices.Sorted(maps.Keys(p.States)) {
				states = append(states, fmt.Sprintf("%s(%d)", state, p.States[state]))
			}
			if pattern.MatchString(p.Name) && (all || p.States[container.Running]+p.States[container.Restarting] > 0) {
				rows = append(rows, projectRow{p.Name, strings.Join(states, ", "), strings.Join(p.Files, ",")})
			}
		}
		if quiet {
			return printLines(s.Out, rows, func(r projectRow) string { return r.Name })
		}
		return printList(s.Out, format, rows, "{{.Name}}\t{{.Status}}\t{{.ConfigFiles}}")
	}
	return c
}

func versionCommand(s *session) *cobra.Command {
	var short bool
	var format string
	c := cli.Local(&cobra.Command{
		Use: "version", Short: "Print Rookery's version, and that of the library that reads Compose files",
		Example: "  rookery compose version --short",
	})
	c.Flags().BoolVar(&short, "short", false, "print only Rookery's version")
	c.Flags().VarP(choice{&format, []string{"pretty", "json"}}, "format", "f", "the output: pretty, json")
	c.RunE = func(*cobra.Command, []string) (err error) {
		version := cmp.Or(os.Getenv(handover.Version), "unknown")
		switch {
		case short:
			_, err = fmt.Fprintln(s.Out, strings.TrimPrefix(version, "v"))
		case format == "json":
			err = printRows(s.Out, format, []map[string]string{{"version": version, "compose-go": libraryVersion()}}, "")
		default:
			_, err = fmt.Fprintf(s.Out, "Rookery Compose version %s (compose-go %s)\n", version, libraryVersion())
		}
		return err
	}
	return c
}

// addVersionFlag has `compose --version` do what `compose version` does.
func addVersionFlag(compose *cobra.Command, s *session) {
	asked := compose.Flags().Bool("version", false, "")
	hide(compose.Flags(), "version")
	compose.RunE = func(c *cobra.Command, args []string) error {
		if *asked {
			return versionCommand(s).RunE(c, args)
		}
		return c.Help()
	}
}

func libraryVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == "github.com/compose-spec/compose-go/v2" {
				return module.Version
			}
		}
	}
	return "unknown"
}
