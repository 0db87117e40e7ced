package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/internal/duration"
)

const day = 24 * time.Hour

// FormatDuration writes d as [duration.Parse] reads it, without units that are zero at its end: 30d, 1d12h, 5m, 0s.
func FormatDuration(d time.Duration) string {
	if d >= day {
		if d%day == 0 {
			return fmt.Sprintf("%dd", d/day)
		}
		return fmt.Sprintf("%dd%s", d/day, FormatDuration(d%day))
	}
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// Duration sets *p to initial and returns a flag value that stores what [duration.Parse] reads there. It refuses 0.
//
//	flags.Var(cli.Duration(&timeout, time.Hour), "timeout", "how long it may take")
//
// Read *p, not FlagSet.GetDuration, which knows no days.
func Duration(p *time.Duration, initial time.Duration) pflag.Value {
	*p = initial
	return &durationFlag{value: p}
}

// DurationOrZero is [Duration] for a flag where 0 has a meaning, such as "never".
func DurationOrZero(p *time.Duration, initial time.Duration) pflag.Value {
	*p = initial
	return &durationFlag{value: p, zeroAllowed: true}
}

type durationFlag struct {
	value       *time.Duration
	zeroAllowed bool
}

func (d *durationFlag) Set(text string) error {
	value, err := duration.Parse(text)
	if err != nil {
		return err
	}
	if value == 0 && !d.zeroAllowed {
		return errors.New("the duration must be longer than 0")
	}
	*d.value = value
	return nil
}

func (d *durationFlag) String() string { return FormatDuration(*d.value) }

func (d *durationFlag) Type() string { return "duration" }
