package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Check is a health check as Docker runs it, with nothing left to defaults.
type Check struct {
	Command       []string      `json:"command"`
	Interval      time.Duration `json:"interval"` // from the end of one run to the next
	Timeout       time.Duration `json:"timeout"`
	StartPeriod   time.Duration `json:"startPeriod"` // in which failures do not count, until it has passed once
	StartInterval time.Duration `json:"startInterval"`
	Retries       int           `json:"retries"` // failures in a row that make it unhealthy
}

// Docker's defaults.
const (
	defaultInterval      = 30 * time.Second
	defaultTimeout       = 30 * time.Second
	defaultStartInterval = 5 * time.Second
	defaultRetries       = 3
)

// CheckOf completes a container's health check by its image's, field by field, and by Docker's defaults. nil: the
// container is not checked.
func CheckOf(own *podoptions.Healthcheck, image runtime.Image) *Check {
	if own == nil {
		return nil
	}
	from := cmp.Or(image.Healthcheck, &runtime.Healthcheck{})
	test := own.Test
	if len(test) == 0 {
		test = from.Test
	}
	if len(test) < 2 || test[0] != podoptions.TestCommand && test[0] != podoptions.TestShell {
		return nil
	}
	command := test[1:]
	if test[0] == podoptions.TestShell {
		shell := image.Shell
		if len(shell) == 0 {
			shell = []string{"/bin/sh", "-c"}
		}
		command = slices.Concat(shell, command)
	}
	return &Check{
		Command:       command,
		Interval:      cmp.Or(own.Interval.Duration, from.Interval, defaultInterval),
		Timeout:       cmp.Or(own.Timeout.Duration, from.Timeout, defaultTimeout),
		StartPeriod:   cmp.Or(own.StartPeriod.Duration, from.StartPeriod),
		StartInterval: cmp.Or(own.StartInterval.Duration, from.StartInterval, defaultStartInterval),
		Retries:       cmp.Or(own.Retries, from.Retries, defaultRetries),
	}
}

// Health is what a [Check] says of a container.
type Health struct {
	State  string // [podoptions.Starting], Healthy or Unhealthy; empty: it has no check
	Output string // of the run that made it unhealthy
}

// Checked is a container's health check, and how to run it.
type Checked struct {
	Check
	Exec Exec
	// Before is what is known of its health already.
	Before Health
	// Eager has it tried early and often until it first passes, beside the runs that count. That is for a container
	// that has run before. At its first start a database is set up by a temporary server, which passes most checks.
	Eager bool
}

// leastPause bounds what a check may ask of the machine: each run starts a process.
const leastPause = 100 * time.Millisecond

// pause is the time until the next run that counts, for a container of this age.
func (c *Checked) pause(state string, age time.Duration) time.Duration {
	if state == podoptions.Starting && age < c.StartPeriod {
		return max(c.StartInterval, leastPause)
	}
	return max(c.Interval, leastPause)
}

// check runs the health check until ctx ends.
func (s *Set) check(ctx context.Context, c *Checked) {
	began := time.Now().Add(-max(time.Since(s.cfg.StartedAt), 0))
	state, failures := c.Before.State, 0
	due := began.Add(c.pause(state, 0))
	for {
		wait, counts := time.Until(due), true
		// An early run comes after a quarter of the container's age: that is what it adds to a start at most.
		if early := max(time.Since(began)/4, firstTries); c.Eager && state == podoptions.Starting && early < wait {
			wait, counts = early, false
		}
		if wait > 0 && !backoff.Sleep(ctx, wait) {
			return
		}
		grace := state == podoptions.Starting && time.Since(began) < c.StartPeriod
		ok, output, err := s.unpaused(ctx, c.run)
		if ctx.Err() != nil {
			return
		}
		s.count(Readiness, ok, err)
		switch {
		case err != nil:
			s.cfg.Unknown(Readiness, err)
		case ok:
			state, failures = podoptions.Healthy, 0
			s.change(func(v *Verdict) { v.Health = Health{State: state} })
		case counts && !grace && state != podoptions.Unhealthy:
			if failures++; failures >= c.Retries {
				state = podoptions.Unhealthy
				s.cfg.Missed(Readiness, output)
				s.change(func(v *Verdict) { v.Health = Health{state, output} })
			}
		}
		if counts || ok {
			due = time.Now().Add(c.pause(state, time.Since(began)))
		}
	}
}

// run runs the check once. As in Docker, a command that cannot be started has failed. An error is the engine's.
func (c *Checked) run(ctx context.Context) (ok bool, message string, err error) {
	code, output, err := c.Exec(ctx, c.Command, c.Timeout)
	switch {
	case errors.Is(err, runtime.ErrUnavailable):
		return false, "", err
	case errors.Is(err, context.DeadlineExceeded):
		return false, fmt.Sprintf("the health check took longer than %s", c.Timeout), nil
	case err != nil:
		return false, err.Error(), nil
	case code == 0:
		return true, "", nil
	}
	message = fmt.Sprintf("exit code %d", code)
	if output = bytes.TrimSpace(output); len(output) > 0 {
		message += ": " + strings.ToValidUTF8(string(output[max(len(output)-maxOutput, 0):]), "")
	}
	return false, message, nil
}
