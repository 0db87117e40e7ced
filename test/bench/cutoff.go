package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// measureCutOff separates the peer of a Postgres from the other peers, but not from its client.
func measureCutOff(ctx context.Context, b *bench) (figures []figure, err error) {
	err = b.underRookery(ctx, func(t *testbed) error {
		row := func(name string, as role) error {
			if err := t.place(ctx, as); err != nil {
				return fmt.Errorf("before %s: %w", name, err)
			}
			acknowledged, replaced, err := t.cutOff(ctx)
			if err != nil {
				b.say(fmt.Sprintf("%s: %v", name, err))
			}
			b.say(fmt.Sprintf("%s: acknowledged for %.2f s, waited %.1f s for the failover", name, acknowledged, replaced))
			figures = append(figures,
				figure{name: name + "/acknowledges", value: acknowledged, unit: "s", yardstick: "-", budget: 2},
				figure{name: name + "/failover", value: replaced, unit: "s", yardstick: "-"},
				holds(name+"/completed", err == nil))
			return ctx.Err()
		}
		for _, as := range []role{asFollower, asLeader} {
			if err := row("cutoff/"+string(as), as); err != nil {
				return err
			}
		}
		if err := t.place(ctx, asFollower); err != nil { // the webhook could keep the last peer from returning
			return err
		}
		return t.withDeadWebhook(ctx, func() error { return row("cutoff/dead-webhook", asFollower) })
	})
	return figures, err
}

// cutOff returns the seconds until the old primary's last commit, and until the new one answers. The session stays open
// while the peer returns, so a replaced pod that is thawed counts.
func (t *testbed) cutOff(ctx context.Context) (acknowledged, replaced float64, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if _, err := awaitCopy(ctx, t.Lab); err != nil { // of a database that is initialized
		return 0, 0, err
	}
	var writer client
	go writer.once(ctx, t, t.host, postgresPort, insertRows)
	links := func(state lab.State) error {
		return each(ctx, t.others(), func(ctx context.Context, to string) error { return t.SetLink(ctx, t.host, to, state) })
	}
	if err := errors.Join(t.bench.awaitAnswers(ctx, &writer), links(lab.Severed)); err != nil {
		return 0, 0, err
	}
	cut := time.Now()
	err := t.bench.until(ctx, time.Minute, func() error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond) // a SYN to the old pod is lost
		defer cancel()
		return t.query(ctx, t.others()[0], "insert into writes values (1) returning n", new(int))
	})
	if replaced = time.Since(cut).Seconds(); err != nil {
		err = fmt.Errorf("wait for the failover: %w", err)
	}
	err = errors.Join(err, links(lab.OK), t.bench.settle(ctx, aftermath))
	return max(writer.experience().last.Sub(cut).Seconds(), 0), replaced, err
}
