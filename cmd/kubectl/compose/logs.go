package compose

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/internal/duration"
)

func logsCommand(s *session) *cobra.Command {
	var o deploy.LogOptions
	var logs logPrinter
	var tail, since, until string
	c := &cobra.Command{
		Use: "logs [SERVICE...]", Short: "Print what containers have written", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose logs -f --tail 20\n  rookery compose logs --since 10m db",
	}
	f := c.Flags()
	f.BoolVarP(&o.Follow, "follow", "f", false, "go on, also after a restart or a failover")
	f.StringVarP(&tail, "tail", "n", "all", "only this `number` of each container's last lines")
	f.StringVar(&since, "since", "", "only from this `time` on, such as 2026-01-02T13:23:37Z, or 42m for 42 minutes ago")
	f.StringVar(&until, "until", "", "only before this `time`")
	f.BoolVarP(&logs.timestamps, "timestamps", "t", false, "print the time of each line")
	f.IntVar(&o.Index, "index", 0, "only the replica with this `number`")
	logs.addFlags(f)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if o.Index != 0 && len(args) != 1 {
			return errors.New("--index needs exactly one service")
		}
		if n, err := strconv.ParseInt(tail, 10, 64); err == nil && n >= 0 {
			o.Tail = &n
		} else if err != nil && tail != "all" {
			return fmt.Errorf("--tail %s: say a number of lines, or all", tail)
		}
		if o.Since, err = parseTime(since, time.Now()); err != nil {
			return fmt.Errorf("--since: %w", err)
		}
		if o.Until, err = parseTime(until, time.Now()); err != nil {
			return fmt.Errorf("--until: %w", err)
		}
		model, project, err := s.find(c.Context(), args)
		if err != nil {
			return err
		}
		o.Services = enabled(model, args)
		logs.connect(s, project.Name, &o)
		o.Exit = logs.exited
		if err = project.Logs(c.Context(), o); c.Context().Err() != nil {
			return deploy.Exit(interruptedCode)
		}
		return err
	}
	return c
}

// parseTime reads a time as Docker does: ago, as a date with or without a time and a zone, or in Unix seconds.
func parseTime(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds >= 0 && seconds < 1e10 {
		return time.UnixMicro(int64(seconds * 1e6)), nil
	}
	if ago, err := duration.Parse(text); err == nil {
		return now.Add(-ago), nil
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02T15", time.DateOnly} {
		for _, zone := range []string{"Z07:00", ""} {
			if at, err := time.ParseInLocation(layout+zone, text, now.Location()); err == nil {
				return at, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%q is neither a time such as 2026-01-02T13:23:37Z nor a duration such as 42m", text)
}
