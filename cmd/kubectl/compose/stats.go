package compose

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	units "github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// statsPause is the time between two tables of `stats`. Measuring takes another second.
const statsPause = time.Second

// statsRow has Docker's fields.
type statsRow struct{ Container, ID, Name, CPUPerc, MemUsage, MemPerc, NetIO, BlockIO, PIDs string }

func statsCommand(s *session) *cobra.Command {
	var all, once, whole bool
	var format string
	c := &cobra.Command{
		Use:   "stats [SERVICE...]",
		Short: "Show what the containers use of processors, memory, network and disks", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose stats --no-stream",
	}
	f := c.Flags()
	f.BoolVarP(&all, "all", "a", false, "also the containers that do not run")
	f.BoolVar(&once, "no-stream", false, "print once, and end")
	f.BoolVar(&whole, "no-trunc", false, "print whole IDs")
	f.StringVar(&format, "format", "table", "table, json, a Go `template`, or table and a template")
	c.RunE = func(c *cobra.Command, args []string) error {
		e, err := s.engine(c.Context(), args)
		for err == nil {
			var rows []statsRow
			if rows, err = e.stats(c.Context(), all, whole); err != nil {
				break
			}
			if !once && cli.IsTerminal(s.Out) {
				fmt.Fprint(s.Out, "\033[H\033[2J")
			}
			err = printRows(s.Out, format, rows, "{{.ID}}\t{{.Name}}\t{{.CPUPerc}}\t{{.MemUsage}}\t{{.MemPerc}}\t{{.NetIO}}\t{{.BlockIO}}\t{{.PIDs}}")
			if once || err == nil && !backoff.Sleep(c.Context(), statsPause) {
				break
			}
		}
		return err
	}
	return c
}

func (e engine) stats(ctx context.Context, all, wholeIDs bool) ([]statsRow, error) {
	containers, err := e.containers(ctx, all)
	if err != nil {
		return nil, err
	}
	rows := make([]statsRow, len(containers))
	var g errgroup.Group
	g.SetLimit(64) // each request waits for a second sample
	for i, c := range containers {
		g.Go(func() error {
			var stats container.StatsResponse
			err := e.get(ctx, "containers/"+c.ID+"/stats", url.Values{"stream": {"false"}}, &stats)
			if errors.Is(err, io.EOF) || peerhttp.Status(err) == http.StatusNotFound { // it is gone
				return nil
			}
			if rows[i] = statsRowOf(stats); !wholeIDs {
				rows[i].ID = fmt.Sprintf("%.12s", stats.ID)
			}
			return err
		})
	}
	err = g.Wait()
	return slices.DeleteFunc(rows, func(r statsRow) bool { return r.ID == "" }), err
}

func statsRowOf(s container.StatsResponse) statsRow {
	percent := func(part, of uint64) string { return fmt.Sprintf("%.2f%%", 100*float64(part)/float64(max(of, 1))) }
	pair := func(a, b uint64) string {
		return units.HumanSizeWithPrecision(float64(a), 3) + " / " + units.HumanSizeWithPrecision(float64(b), 3)
	}
	var received, sent uint64
	for _, n := range s.Networks {
		received, sent = received+n.RxBytes, sent+n.TxBytes
	}
	disk := map[string]uint64{}
	for _, e := range s.BlkioStats.IoServiceBytesRecursive {
		disk[e.Op] += e.Value
	}
	now, before, used := s.CPUStats, s.PreCPUStats, s.MemoryStats.Usage-s.MemoryStats.Stats["inactive_file"]
	spent := max(now.CPUUsage.TotalUsage, before.CPUUsage.TotalUsage) - before.CPUUsage.TotalUsage // 0 if it has just ended
	return statsRow{
		Container: s.ID, ID: s.ID, Name: strings.TrimPrefix(s.Name, "/"),
		CPUPerc:  percent(spent*uint64(now.OnlineCPUs), now.SystemUsage-before.SystemUsage),
		MemUsage: units.BytesSize(float64(used)) + " / " + units.BytesSize(float64(s.MemoryStats.Limit)),
		MemPerc:  percent(used, s.MemoryStats.Limit),
		NetIO:    pair(received, sent), BlockIO: pair(disk["read"], disk["write"]), PIDs: fmt.Sprint(s.PidsStats.Current),
	}
}
