package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	docker "github.com/moby/moby/api/types/container"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/execwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	// maxExecBody bounds the requests about an exec. The command travels on in a URL.
	maxExecBody = 256 << 10
	// The exit codes of Docker for a command that could not be started, and for a failure of its own.
	notInvoked, engineFailed = 126, 125
	// linger is how long a client may go on sending after its command has ended.
	linger = 5 * time.Second
)

// readBody reads all of it, so that nothing is left on a connection that is taken over.
func readBody(w http.ResponseWriter, r *http.Request, into any) error {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxExecBody))
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		return fail(http.StatusBadRequest, "the request must be JSON of %d KiB at most: %v", maxExecBody>>10, err)
	}
	return nil
}

// checkEntry says why the caller can run no command in a container now.
func (s *server) checkEntry(ctx context.Context, c *instance) error {
	allowed, err := s.cluster.may(ctx, right{
		Verb: "create", Resource: "pods", Subresource: "exec", Namespace: c.Namespace, Name: c.PodName(),
	})
	switch {
	case err != nil:
		return err
	case !allowed:
		return fail(http.StatusForbidden, "it takes the right to create pods/exec in the namespace %s, which the role edit has",
			c.Namespace)
	case c.State == container.Paused:
		return fail(http.StatusConflict, "container %s is paused: unpause it first", c.Name)
	}
	return c.checkUp()
}

func (s *server) createExec(w http.ResponseWriter, r *http.Request, c *instance) error {
	e := &execution{owner: s.cluster.Name, containerID: c.ID}
	if err := readBody(w, r, &e.asked); err != nil {
		return err
	}
	// Docker's client sends a bare NAME for a variable that it was to pass on, and does not have.
	variables := slices.DeleteFunc(e.asked.Env, func(v string) bool { return !strings.Contains(v, "=") })
	options := podoptions.Exec{User: e.asked.User, WorkDir: e.asked.WorkingDir, Env: variables}
	switch err := options.Validate(); {
	case err != nil:
		return failure{err, http.StatusBadRequest}
	case len(e.asked.Cmd) == 0:
		return fail(http.StatusBadRequest, "No exec command specified")
	case e.asked.Privileged:
		return fail(http.StatusBadRequest, "a command gets no more privileges than its container has: leave --privileged out")
	}
	if err := s.checkEntry(r.Context(), c); err != nil {
		return err
	}
	e.spec, e.size = c.command(options.Command(e.asked.Cmd)), e.asked.ConsoleSize
	e.spec.tty = e.asked.Tty
	s.execs.add(e)
	return sendAs(w, http.StatusCreated, docker.ExecCreateResponse{ID: e.id})
}

func (s *server) onExec(f func(http.ResponseWriter, *http.Request, *execution) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		e, err := s.execs.find(s.cluster.Name, r.PathValue("id"))
		if err != nil {
			return err
		}
		return f(w, r, e)
	}
}

func inspectExec(w http.ResponseWriter, _ *http.Request, e *execution) error {
	return send(w, e.inspect())
}

func resizeExec(_ http.ResponseWriter, r *http.Request, e *execution) error {
	height, err := strconv.ParseUint(r.FormValue("h"), 10, 16)
	width, badWidth := strconv.ParseUint(r.FormValue("w"), 10, 16)
	if cmp.Or(err, badWidth) != nil {
		return fail(http.StatusBadRequest, "h and w must be numbers of characters")
	}
	return e.resize(nil, &[2]uint{uint(height), uint(width)})
}

func (s *server) startExec(w http.ResponseWriter, r *http.Request, e *execution) error {
	var asked docker.ExecStartRequest
	if err := readBody(w, r, &asked); err != nil {
		return err
	} else if !asked.Detach && r.ProtoMajor != 1 {
		return fail(http.StatusBadRequest, "the streams of an exec need HTTP/1.1")
	} else if !e.begin() {
		return fail(http.StatusConflict, "exec %s has already run: create another", e.id)
	}
	// A request's context also ends when its client only closes the standard input.
	ctx, spec := context.WithoutCancel(r.Context()), e.spec
	spec.stdin = e.asked.AttachStdin && !asked.Detach
	running, err := s.cluster.start(ctx, spec)
	if err != nil {
		e.end(notInvoked)
		return err
	}
	if err := e.resize(running, asked.ConsoleSize); err != nil {
		s.log.Debug("the command has ended before it had its terminal's size", "err", err)
	}
	if asked.Detach {
		go func() { s.finish(ctx, e, running, io.Discard, io.Discard) }()
		return nil
	}
	return s.attach(w, r, e, running, asked.Tty)
}

// attach takes the client's connection over for the streams of a command. With raw, its output has no frames.
func (s *server) attach(w http.ResponseWriter, r *http.Request, e *execution, running *execwire.Client, raw bool) error {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		e.end(engineFailed)
		return errors.Join(err, running.Close())
	}
	defer conn.Close() // after the exit code is stored, for which the client then asks
	ctx, hangUp := context.WithCancel(context.WithoutCancel(r.Context()))
	defer hangUp()
	kind, stdout, stderr := dockerwire.Raw, io.Writer(conn), io.Writer(conn)
	if !raw {
		kind = dockerwire.Multiplexed
		stdout, stderr = dockerwire.Frames{To: conn, Stream: dockerwire.Stdout}, dockerwire.Frames{To: conn, Stream: dockerwire.Stderr}
	}
	if err := answerHijacked(conn, r, kind); err != nil {
		hangUp()
	}
	if e.asked.AttachStdin {
		go func() { // ends with conn
			_, err := io.Copy(running, io.MultiReader(io.LimitReader(buffered, int64(buffered.Reader.Buffered())), conn))
			// As in Docker, a terminal's input ends only with its client.
			if !errors.Is(err, execwire.ErrUnread) && (err != nil || e.spec.tty) {
				hangUp()
			} else if err == nil && running.CloseInput() != nil {
				s.log.Debug("the command has ended before its input")
			}
		}()
	}
	if !e.asked.AttachStdout {
		stdout = io.Discard
	}
	if !e.asked.AttachStderr {
		stderr = io.Discard
	}
	s.finish(ctx, e, running, stdout, stderr)
	if half, is := conn.(interface{ CloseWrite() error }); is && half.CloseWrite() == nil {
		// Closing with unread input would reset the connection, and the client would not ask for the exit code.
		if conn.SetReadDeadline(time.Now().Add(linger)) == nil {
			_, _ = io.Copy(io.Discard, conn) // until the client hangs up, or the deadline
		}
	}
	return nil
}

// answerHijacked writes the header of an answer to a connection that was taken over. kind is the media type of the stream.
func answerHijacked(conn io.Writer, r *http.Request, kind string) error {
	status := "200 OK"
	if r.Header.Get("Upgrade") != "" {
		status = "101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp"
	}
	_, err := fmt.Fprintf(conn, "HTTP/1.1 %s\r\nContent-Type: %s\r\nApi-Version: %s\r\n\r\n", status, kind, apiVersion)
	return err
}

// finish waits for a command, and stores its exit code. A failure goes to stderr, and never has the code 0.
func (s *server) finish(ctx context.Context, e *execution, running *execwire.Client, stdout, stderr io.Writer) {
	code, err := waitFor(ctx, running, stdout, stderr)
	if err != nil {
		code = engineFailed
		if reason, is := errors.AsType[podoptions.NotStarted](err); is {
			code = reason.Code()
		}
		if _, unsent := fmt.Fprintf(stderr, "exec failed: %v\r\n", err); unsent != nil {
			s.log.Debug("the client of a command has gone", "err", err)
		}
	}
	e.end(code)
}
