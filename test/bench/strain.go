package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// lengthVariable is how long each of the groups lossy and busy lasts.
const lengthVariable = "BENCH_FOR"

// strain calls during while a testbed has a hard time that is no failure.
type strain func(t *testbed, ctx context.Context, during func() error) error

// strained is a group that spends half of its time with the containers on a follower, and half on the leader.
func strained(name string, under strain) group {
	return group{name: name, measure: func(ctx context.Context, b *bench) (figures []figure, _ error) {
		length, err := time.ParseDuration(cmp.Or(os.Getenv(lengthVariable), "1h"))
		if err != nil || length <= 0 {
			return nil, fmt.Errorf("%s is %q: give a length such as 10m", lengthVariable, os.Getenv(lengthVariable))
		}
		err = b.underRookery(ctx, func(t *testbed) error {
			for _, as := range []role{asFollower, asLeader} {
				if err := t.place(ctx, as); err != nil {
					return err
				}
				more, err := t.withstand(ctx, name+"/"+string(as), under, length/2)
				if err != nil {
					return err
				}
				figures = append(figures, more...)
			}
			return nil
		})
		return figures, err
	}}
}

func (t *testbed) withstand(ctx context.Context, name string, under strain, length time.Duration) ([]figure, error) {
	before, err := t.Status(ctx, t.host)
	if err != nil {
		return nil, err
	}
	o, err := t.observe(ctx, t.host, func() error {
		return under(t, ctx, func() error { return t.bench.settle(ctx, length) })
	})
	t.bench.say(fmt.Sprintf("%s: %s", name, o))
	if err != nil {
		return nil, err
	}
	now, err := t.Status(ctx, t.host)
	return []figure{
		figure{name: name + "/restarts-and-failovers", value: float64(o.restarts), unit: "-", yardstick: "-"}.atMost(0),
		{name: name + "/paused", value: 100 * o.paused.total.Seconds() / length.Seconds(), unit: "%", budget: 0.1,
			yardstick: fmt.Sprintf("%d pauses in %s", o.paused.count, length)},
		{name: name + "/raft-terms", value: float64(now.Term - before.Term), unit: "-", yardstick: "-"},
	}, err
}

func (t *testbed) onLossyLine(ctx context.Context, during func() error) error {
	return t.WithLine(ctx, t.host, lab.Line{Loss: 0.05, Jitter: 100 * time.Millisecond}, during)
}

// besideBusyLoops gives each of ten loops a session, since the scheduler may weigh a session as one process.
func (t *testbed) besideBusyLoops(ctx context.Context, during func() error) error {
	for range 10 {
		loop := exec.CommandContext(ctx, "sh", "-c", "while [ -d /proc/$PPID ]; do :; done") // it ends with this process
		loop.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := loop.Start(); err != nil {
			return err
		}
		defer loop.Wait()
		defer loop.Process.Kill()
	}
	return during()
}
