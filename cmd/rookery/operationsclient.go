package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

// byTheLeader is the paragraph in the help of the verbs that submit an operation.
const byTheLeader = `

The leader does the work, and goes on if this command is killed or loses its
connection: see "rookery operations". Ctrl-C cancels it.`

const (
	operationsRoute = "storage/tasks"
	// operationPoll is how often an operation is looked at, and peerPatience for how long that may fail: a daemon restarts
	// in much less. What holds an operation up is said when it has for waitNews.
	operationPoll, peerPatience, waitNews = 250 * time.Millisecond, time.Minute, 3 * time.Second
)

// callPeer sends a request to a route below /rookery/v1.
func callPeer(ctx context.Context, method, route string, body, into any) error {
	client, err := dial()
	if err != nil {
		return err
	}
	return peerhttp.At(client.Base, client.HTTP).Call(ctx, method, "/rookery/v1/"+route, body, into)
}

// listAllOrOwn gets a list that administrators see whole, and others for one namespace: the given one, or else their
// context's.
func listAllOrOwn(c *cobra.Command, route, namespace string, into any) error {
	err := callPeer(c.Context(), http.MethodGet, route, nil, into)
	if peerhttp.Status(err) != http.StatusForbidden {
		return err
	} else if namespace == "" {
		namespace = contextNamespace()
		fmt.Fprintf(c.ErrOrStderr(), "Only administrators see all namespaces. This is %s; -n names another.\n", namespace)
	}
	return callPeer(c.Context(), http.MethodGet, inNamespace(namespace, route), nil, into)
}

func inNamespace(parts ...string) string {
	for i, part := range parts {
		parts[i] = url.PathEscape(part)
	}
	return "namespaces/" + strings.Join(parts, "/")
}

// submission is a command that submits an operation.
type submission struct {
	command *cobra.Command
	detach  bool
	timeout time.Duration
}

func operationFlags(c *cobra.Command) *submission {
	s := &submission{command: c}
	c.Flags().BoolVar(&s.detach, "detach", false, "print the operation's ID, and do not wait for it")
	c.Flags().Var(cli.DurationOrZero(&s.timeout, 0), "timeout", "how long it may take; then it is as after Ctrl-C (0: no limit)")
	c.MarkFlagsMutuallyExclusive("detach", "timeout")
	return s
}

// limited is the command's context, with --timeout.
func (s *submission) limited() (context.Context, context.CancelFunc) {
	if s.timeout > 0 {
		return context.WithTimeout(s.command.Context(), s.timeout)
	}
	return context.WithCancel(s.command.Context())
}

// submit posts a request, and follows its operation. After Ctrl-C or --timeout it cancels that, and says how far it got.
func (s *submission) submit(route string, request any) error {
	ctx, end := s.limited()
	defer end()
	var op operation.Status
	lasting := context.WithoutCancel(ctx) // an operation that was stored unseen could not be cancelled
	posting, cancel := context.WithTimeout(lasting, peerPatience)
	defer cancel()
	if err := callPeer(posting, http.MethodPost, route, request, &op); errors.As(err, new(*peerhttp.Unanswered)) {
		return fmt.Errorf("%w\nIf the request has arrived, `rookery operations` lists it", err)
	} else if err != nil {
		return err
	}
	if s.detach {
		_, err := fmt.Fprintln(s.command.OutOrStdout(), op.ID)
		return err
	}
	f := newFollower(s.command, op.ID)
	f.answered = time.Now()
	if err := f.result(ctx); ctx.Err() == nil || err == nil {
		return err
	}
	cancelling, done := context.WithTimeout(lasting, peerPatience/4)
	defer done()
	if err := f.cancel(cancelling); err != nil {
		return f.goesOn(fmt.Errorf("cancel the operation: %w", err))
	}
	again, stop := signal.NotifyContext(lasting, os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := f.result(again)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("--timeout is over: %w", err)
	}
	return err
}

// follower shows the steps of an operation, each once.
type follower struct {
	id       string
	out      io.Writer
	progress *meter

	answered time.Time // when the peer last had the operation
	said     map[string]bool
	waiting  map[string]time.Time // since when
	shown    operation.Progress
}

func newFollower(c *cobra.Command, id string) *follower {
	progress := &meter{errOut: c.ErrOrStderr()}
	return &follower{id: id, out: progress.around(c.OutOrStdout()), progress: progress,
		said: map[string]bool{}, waiting: map[string]time.Time{}}
}

// cancel also tells the cluster that the end of an operation was seen.
func (f *follower) cancel(ctx context.Context) error {
	return callPeer(ctx, http.MethodDelete, operationsRoute+"/"+url.PathEscape(f.id)+"?keep", nil, nil)
}

// result follows the operation, and returns its error.
func (f *follower) result(ctx context.Context) error {
	op, err := f.follow(ctx)
	if err != nil || op.Error == "" {
		return err
	}
	return errors.Join(errors.New(printable.Text(op.Error)), f.cancel(ctx))
}

// follow returns the operation when it has ended.
func (f *follower) follow(ctx context.Context) (none operation.Status, _ error) {
	defer f.progress.end()
	for {
		var all []operation.Status
		asking, cancel := context.WithTimeout(ctx, peerPatience/4)
		err := callPeer(asking, http.MethodGet, operationsRoute, nil, &all)
		cancel()
		switch i := slices.IndexFunc(all, func(op operation.Status) bool { return op.ID == f.id }); {
		case i >= 0:
			f.answered = time.Now()
			if f.show(all[i]); all[i].Ended != nil {
				return all[i], nil
			}
		case time.Since(f.answered) < peerPatience: // a peer that has restarted may not have it yet
		case err != nil:
			return none, f.goesOn(err)
		default:
			return none, fmt.Errorf("there is no operation %q: `rookery operations` lists those of the last day", f.id)
		}
		if !backoff.Sleep(ctx, operationPoll) {
			return none, f.goesOn(errors.New("interrupted"))
		}
	}
}

func (f *follower) goesOn(cause error) error {
	return fmt.Errorf("%w\nThe operation may still be running: `rookery operations wait %s` follows it, on any peer", cause, f.id)
}

func (f *follower) show(op operation.Status) {
	lines := slices.Concat(op.Lines, op.Notes)
	if since, known := f.waiting[op.Waiting]; !known {
		f.waiting[op.Waiting] = time.Now()
	} else if op.Waiting != "" && time.Since(since) >= waitNews {
		lines = append(lines, "Waiting: "+op.Waiting+".")
	}
	for _, line := range lines {
		if !f.said[line] {
			f.said[line] = true
			fmt.Fprintln(f.out, printable.Line(line))
		}
	}
	now := *cmp.Or(op.Reading, &operation.Progress{})
	if now.Label != f.shown.Label || now.Bytes < f.shown.Bytes {
		f.progress.begin(printable.Line(now.Label), now.Total)
		f.shown.Bytes = 0
	}
	f.progress.add(now.Bytes - f.shown.Bytes)
	f.shown = now
}
