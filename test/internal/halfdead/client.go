package halfdead

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// requestTime lets TCP send a lost SYN once more.
const requestTime = 2500 * time.Millisecond

// Client asks a ledger that serves twice a second, from the LAN, each time on a new connection.
type Client struct {
	// Stop ends the requests, and waits for the last.
	Stop func()

	mu    sync.Mutex
	err   error
	since time.Time
}

// StartClient returns after the first request.
func StartClient(ctx context.Context, l *lab.Lab) *Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTime) // a dial outlasts its request
		defer cancel()
		return l.DialFrom(ctx, lab.Client, network, address)
	}
	web := &http.Client{Timeout: requestTime, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	c := &Client{Stop: func() { cancel(); asking.Wait() }, err: ask(web), since: time.Now()}
	asking.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
			c.note(ask(web))
		}
	})
	return c
}

func ask(web *http.Client) error {
	resp, err := web.Get("http://" + ledger.Address)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && string(body) != "written" {
		err = fmt.Errorf("the answer is %s: %q", resp.Status, body)
	}
	return err
}

func (c *Client) note(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if (err == nil) != (c.err == nil) {
		c.since = time.Now()
	}
	c.err = err
}

// Streak is the error of the last request, and since when all have failed; or nil, and since when none has.
func (c *Client) Streak() (since time.Time, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.since, c.err
}

// Steady is nil if the client has been answered for so long without a failure.
func (c *Client) Steady(length time.Duration) error {
	switch since, err := c.Streak(); {
	case err != nil:
		return fmt.Errorf("the client has failed for %.0f s: %w", time.Since(since).Seconds(), err)
	case time.Since(since) < length:
		return fmt.Errorf("the client failed only %.0f s ago", time.Since(since).Seconds())
	}
	return nil
}
