package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/notes"
)

const composeRounds = 5

// checkIntervals are those of the database's health check, which the web application waits for. The shortest is the
// hardest: a longer one hides what a start costs.
func checkIntervals() []string { return []string{"1s", "5s"} }

// measureCompose times the project of test/notes from `up -d` with empty volumes to its first answer: by Docker Compose
// on one machine, and by Rookery on three with the same Podman. Then the machine of its database loses power, three times.
func measureCompose(ctx context.Context, b *bench) ([]figure, error) {
	dir, err := os.MkdirTemp("", "rookery-compose-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "compose.yaml")
	archives, err := notes.Images(dir)
	if err := errors.Join(err, os.WriteFile(file, []byte(notes.File), 0o644)); err != nil {
		return nil, err
	}
	flags := []string{"-p", "notes", "-f", file}
	options := lab.Options{Peers: 1, Blank: true, System: lab.DockerComposeSystem, StockSeccomp: true}
	var theirs, ours map[string][]float64
	var losses []float64
	err = b.inLab(ctx, options, func(l *lab.Lab) error {
		command, err := l.DockerCompose(ctx, "h1", archives...)
		if err == nil {
			theirs, err = composeProject{b, l, append(command, flags...)}.timeStarts(ctx)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("with Docker Compose: %w", err)
	}
	options.Peers, options.Blank, options.Flags = 3, false, []string{"--rebalance-after", "off"}
	err = b.inLab(ctx, options, func(l *lab.Lab) (err error) {
		for _, archive := range archives {
			if _, err := l.Run(ctx, "h1", "rookery", "image", "load", archive); err != nil {
				return err
			}
		}
		project := composeProject{b, l, append([]string{"rookery", "compose"}, flags...)}
		if ours, err = project.timeStarts(ctx); err == nil {
			losses, err = project.timePowerLosses(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	b.say(fmt.Sprint("seconds of Docker Compose ", theirs, ", of Rookery ", ours, ", after power losses ", losses))
	var all []figure
	for _, interval := range checkIntervals() {
		ours, theirs := median(ours[interval]), median(theirs[interval])
		all = append(all, figure{
			name: "compose/up/check-" + interval, value: ours / theirs, unit: "x", budget: 1.2,
			yardstick: fmt.Sprintf("%.2f s, Docker Compose %.2f s", ours, theirs),
		})
	}
	return append(all, figure{name: "compose/power-loss", value: slices.Max(losses), unit: "s", yardstick: "-", budget: 20}), nil
}

// composeProject is the project in a lab, with the command that runs it on h1.
type composeProject struct {
	*bench
	in      *lab.Lab
	command []string
}

func (p composeProject) run(ctx context.Context, args ...string) error {
	_, err := p.in.Run(ctx, "h1", slices.Concat(p.command, args)...)
	return err
}

// answer asks at a host until the application answers, and wants that answer.
func (p composeProject) answer(ctx context.Context, host, want string) error {
	for end := time.Now().Add(3 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		got, err := notes.Ask(ctx, p.in, host, "")
		switch {
		case err == nil && got != want:
			return fmt.Errorf("%s answers %q, want %q", host, got, want)
		case err == nil || ctx.Err() != nil || time.Now().After(end):
			return err
		}
	}
}

// timeStarts returns the seconds of each round by the interval of the health check, and leaves the project down.
func (p composeProject) timeStarts(ctx context.Context) (map[string][]float64, error) {
	seconds := map[string][]float64{}
	for _, interval := range slices.Repeat(checkIntervals(), composeRounds) {
		up := slices.Concat([]string{"env", "CHECK_EVERY=" + interval}, p.command, []string{"up", "-d"})
		began := time.Now()
		if _, err := p.in.Run(ctx, "h1", up...); err != nil {
			return nil, err
		}
		if err := p.answer(ctx, "h1", "0\n"); err != nil {
			return nil, err
		}
		seconds[interval] = append(seconds[interval], float64(time.Since(began).Milliseconds())/1000)
		if err := p.run(ctx, "down", "-v"); err != nil {
			return nil, err
		}
	}
	return seconds, nil
}

// timePowerLosses has the machine of the database lose power and return, as often as there are peers. It returns the
// seconds until both others answer with all notes.
func (p composeProject) timePowerLosses(ctx context.Context) (seconds []float64, err error) {
	if err := errors.Join(p.run(ctx, "up", "-d"), p.answer(ctx, "h1", "0\n")); err != nil {
		return nil, err
	}
	for i := range p.in.Peers() {
		want, err := notes.Ask(ctx, p.in, "h1", fmt.Sprint("note", i))
		if err != nil {
			return nil, err
		}
		lost, err := p.awaitCopies(ctx)
		if err != nil {
			return nil, err
		}
		began := time.Now()
		err = p.in.Crash(ctx, lost)
		for _, h := range p.in.Peers() {
			if err == nil && h.Name != lost {
				err = p.answer(ctx, h.Name, want)
			}
		}
		seconds = append(seconds, time.Since(began).Seconds())
		if err := errors.Join(err, p.in.Start(ctx, lost), p.answer(ctx, lost, want)); err != nil {
			return nil, err
		}
	}
	return seconds, nil
}

// awaitCopies waits until all that was written is replicated, and returns the peer with the database's volume.
func (p composeProject) awaitCopies(ctx context.Context) (primary string, err error) {
	written := time.Now()
	err = p.until(ctx, 3*time.Minute, func() error {
		var volumes []labtest.Volume
		errs := []error{p.in.JSON(ctx, &volumes, "h1", "rookery", "volumes", "--json")}
		for _, v := range volumes {
			errs = append(errs, v.Copied(written))
			if strings.HasSuffix(v.Claim, "pgdata") {
				primary = v.Peer
			}
		}
		return errors.Join(errs...)
	})
	return primary, err
}
