package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// thinkTime is between an answer and a client's next request.
const thinkTime = 50 * time.Millisecond

// experience is what a client has seen.
type experience struct {
	answers int
	lost    int           // sessions that broke after an answer
	refused int           // connections
	failed  int           // other connections that ended without an answer
	longest time.Duration // between two answers
	last    time.Time     // answer
	err     error         // the latest
}

// client keeps a session open, and opens another when that ends.
type client struct {
	mu   sync.Mutex
	seen experience
}

func (c *client) experience() experience {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen
}

func (c *client) answered(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen.answers++; c.seen.answers > 1 {
		c.seen.longest = max(c.seen.longest, now.Sub(c.seen.last))
	}
	c.seen.last = now
}

func (c *client) broke(err error, established bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch c.seen.err = err; {
	case established:
		c.seen.lost++
	case errors.Is(err, syscall.ECONNREFUSED):
		c.seen.refused++
	default:
		c.seen.failed++
	}
}

// once holds one session until it ends, or has had no answer for [patience].
func (c *client) once(ctx context.Context, t *testbed, host, port string, speak session) {
	open, giveUp := context.WithCancel(ctx)
	defer giveUp()
	silence, established := time.AfterFunc(patience, giveUp), false
	defer silence.Stop()
	err := t.connect(open, host, port, func(conn net.Conn) error {
		return speak(conn, func() bool {
			c.answered(time.Now())
			silence.Reset(patience)
			established = true
			return backoff.Sleep(open, thinkTime)
		})
	})
	if err != nil && ctx.Err() == nil {
		c.broke(err, established)
	}
}

// awaitAnswers waits until each client has had another answer.
func (b *bench) awaitAnswers(ctx context.Context, clients ...*client) error {
	since := time.Now()
	return b.until(ctx, patience, func() error {
		for _, c := range clients {
			if seen := c.experience(); seen.last.Before(since) {
				return errors.Join(errors.New("a client has no answer"), seen.err)
			}
		}
		return nil
	})
}

// pauses are the times in which a pod's cgroup was frozen.
type pauses struct {
	count int
	total time.Duration
}

// sample reads the files every 10 ms until ctx ends.
func (p *pauses) sample(ctx context.Context, freezers []string) {
	for last, was := time.Now(), false; backoff.Sleep(ctx, 10*time.Millisecond); {
		now, is := time.Now(), slices.ContainsFunc(freezers, func(file string) bool {
			state, err := os.ReadFile(file)
			return err == nil && string(state) == "1\n" // a pod that is gone counts as a restart
		})
		if is {
			p.total += now.Sub(last)
		}
		if is && !was {
			p.count++
		}
		last, was = now, is
	}
}

// outcome is what an event did to a testbed, as seen from outside.
type outcome struct {
	restarts, lostWrites          int
	postgres, webSocket, requests experience
	paused                        pauses
}

func (o outcome) String() string {
	return fmt.Sprintf("%d restarts, %d writes lost, %d pauses of %.2f s in all; Postgres: %d lost, %.1f s; "+
		"WebSocket: %d lost, %.1f s; new connections: %d refused, %d failed, %.1f s",
		o.restarts, o.lostWrites, o.paused.count, o.paused.total.Seconds(), o.postgres.lost, o.postgres.longest.Seconds(),
		o.webSocket.lost, o.webSocket.longest.Seconds(), o.requests.refused, o.requests.failed, o.requests.longest.Seconds())
}

// aftermath is how long an event is observed after its end: longer than it takes to replace a fenced pod.
const aftermath = 15 * time.Second

// observe has an event happen while three clients use the containers through the host entry. After an error, the
// outcome is what was seen until then.
func (t *testbed) observe(ctx context.Context, entry string, event func() error) (o outcome, _ error) {
	startsBefore, unread := t.starts()
	rowsBefore, uncounted := t.rows(ctx)
	freezers, err := t.PodFreezers(t.host)
	if err == nil && t.clustered() && len(freezers) == 0 {
		err = fmt.Errorf("found no cgroup of a pod on %s", t.host)
	}
	if err := errors.Join(unread, uncounted, err); err != nil {
		return o, err
	}
	observing, stop := context.WithCancel(ctx)
	var observers sync.WaitGroup
	observers.Go(func() { o.paused.sample(observing, freezers) })
	start := func(port string, speak session) *client {
		c := new(client)
		observers.Go(func() {
			for backoff.Sleep(observing, thinkTime) {
				c.once(observing, t, entry, port, speak)
			}
		})
		return c
	}
	postgres, webSocket, requests := start(postgresPort, insertRows), start(webPort, echoMessages), start(webPort, getOnce)
	answered := func() error { return t.bench.awaitAnswers(ctx, postgres, webSocket, requests) }
	if err = answered(); err == nil {
		err = errors.Join(event(), t.bench.settle(ctx, aftermath), answered())
	}
	stop()
	observers.Wait()
	o.postgres, o.webSocket, o.requests = postgres.experience(), webSocket.experience(), requests.experience()
	starts, unread := t.starts()
	rows, uncounted := t.rows(ctx)
	if o.restarts = starts - startsBefore; uncounted == nil {
		o.lostWrites = max(rowsBefore+o.postgres.answers-rows, 0)
	}
	return o, errors.Join(err, unread, uncounted)
}
