package compose

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

func topCommand(s *session) *cobra.Command {
	return &cobra.Command{
		Use: "top [SERVICE...]", Short: "List the processes of the containers", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose top db", Long: "Users and PIDs are those of each container's peer.",
		RunE: func(c *cobra.Command, args []string) error {
			e, err := s.engine(c.Context(), args)
			if err != nil {
				return err
			}
			containers, err := e.containers(c.Context(), false)
			if err != nil {
				return err
			}
			var text strings.Builder
			for _, each := range containers {
				var top dockerwire.Top
				err := e.get(c.Context(), "containers/"+each.ID+"/top", nil, &top)
				if peerhttp.Status(err) == http.StatusConflict { // it does not run just now
					continue
				} else if err != nil {
					return err
				}
				if text.Len() == 0 {
					fmt.Fprintf(&text, "SERVICE\t#\t%s\n", strings.Join(top.Titles, "\t"))
				}
				for _, process := range top.Processes {
					fmt.Fprintf(&text, "%s\t%s\t%s\n", each.Labels[dockerService], each.Labels[dockerNumber], strings.Join(process, "\t"))
				}
			}
			table := tabwriter.NewWriter(s.Out, 4, 1, 2, ' ', 0)
			if _, err := io.WriteString(table, printable.Text(text.String())); err != nil {
				return err
			}
			return table.Flush()
		},
	}
}
