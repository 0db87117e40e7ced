package compose

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

func eventsCommand(s *session) *cobra.Command {
	var asJSON bool
	var since, until string
	c := &cobra.Command{
		Use: "events [SERVICE...]", Short: "Follow what happens to the containers", Args: cobra.ArbitraryArgs,
		Example: "  rookery compose events --json web\n  rookery compose events --since 1h --until 0s",
		Long:    "Of the past, only the creation and the last runs of the present containers are known.",
	}
	f := c.Flags()
	f.BoolVar(&asJSON, "json", false, "print an object a line")
	f.StringVar(&since, "since", "", "begin at this `time`: such as 2026-01-02T15:04:05, a Unix time, or 10m for so long ago")
	f.StringVar(&until, "until", "", "end at this `time`")
	c.RunE = func(c *cobra.Command, args []string) error {
		e, err := s.engine(c.Context(), args)
		if err != nil {
			return err
		}
		query := e.ofProject()
		for name, text := range map[string]string{"since": since, "until": until} {
			if text != "" {
				at, err := unixTime(text, time.Now())
				if query.Set(name, at); err != nil {
					return fmt.Errorf("--%s: %w", name, err)
				}
			}
		}
		answer, err := e.open(c.Context(), http.MethodGet, "events", query)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		for stream := json.NewDecoder(answer.Body); err == nil; {
			var m events.Message
			if err := stream.Decode(&m); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return fmt.Errorf("follow the events: %w", errors.Join(c.Context().Err(), err))
			}
			if e.selects(m.Actor.Attributes) && m.Actor.Attributes[dockerOneOff] != "True" {
				err = printEvent(s.Out, m, asJSON)
			}
		}
		return err
	}
	return c
}

// unixTime turns a time as Docker's flags take it into one as its API does.
func unixTime(text string, now time.Time) (string, error) {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return text, nil
	}
	ago, err := time.ParseDuration(text)
	at := now.Add(-ago)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if err != nil {
			at, err = time.ParseInLocation(layout, text, now.Location())
		}
	}
	if err != nil {
		return "", fmt.Errorf("%q is no time: write one such as 2026-01-02T15:04:05, or 10m for so long ago", text)
	}
	return fmt.Sprintf("%d.%09d", at.Unix(), at.Nanosecond()), nil
}

func printEvent(out io.Writer, m events.Message, asJSON bool) error {
	at, service, attributes := time.Unix(0, m.TimeNano), m.Actor.Attributes[dockerService], m.Actor.Attributes
	maps.DeleteFunc(attributes, func(key, _ string) bool { return strings.HasPrefix(key, dockerLabels) })
	if asJSON {
		return json.NewEncoder(out).Encode(map[string]any{
			"time": at, "type": m.Type, "service": service, "id": m.Actor.ID, "action": m.Action, "attributes": attributes,
		})
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		pairs = append(pairs, key+"="+attributes[key])
	}
	_, err := fmt.Fprintln(out, printable.Line(fmt.Sprintf("%s container %s %s (%s)",
		at.Format("2006-01-02 15:04:05.000000"), m.Action, m.Actor.ID, strings.Join(pairs, ", "))))
	return err
}
