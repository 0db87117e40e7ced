package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/execwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// killedCode is the exit code after SIGKILL.
const killedCode = 137

// Streams are those of a command. With Tty, Stderr is not used.
type Streams = remotecommand.StreamOptions

// ExitError is the exit code of a container or a command that did not end with 0.
type ExitError struct {
	Code int
	// Reason is why it could not be started; "" if it has run, and so spoken for itself.
	Reason string
}

func (e *ExitError) Error() string { return cmp.Or(e.Reason, fmt.Sprintf("exit status %d", e.Code)) }

// exitFor is the error for a command that could not be started.
func exitFor(reason podoptions.NotStarted) error {
	return &ExitError{Code: reason.Code(), Reason: reason.Error()}
}

// upToContainerID matches the clauses of a peer's message that come before the runtime's own reason.
var upToContainerID = regexp.MustCompile(`^.*? [0-9a-f]{4,}: `)

// Exit is an [*ExitError], or nil for 0.
func Exit(code int) error {
	if code == 0 {
		return nil
	}
	return &ExitError{Code: code}
}

// Exec runs a command in a container. If that fails, the error is an [*ExitError].
func (p *Project) Exec(ctx context.Context, c container.Container, command []string, o podoptions.Exec, streams Streams) error {
	if err := o.Validate(); err != nil || p.client.DryRun {
		return err
	}
	if streams.Tty {
		streams.Stderr = nil
	}
	err := p.stream(ctx, c.PodName(), "exec", streams, &v1.PodExecOptions{
		Container: c.Spec.Name, Command: o.Command(command),
		Stdin: streams.Stdin != nil, Stdout: streams.Stdout != nil, Stderr: streams.Stderr != nil, TTY: streams.Tty,
	})
	return execError(err, fmt.Sprintf("run %s in %s", command[0], c.Name))
}

func execError(err error, doing string) error {
	if _, ended := errors.AsType[*ExitError](err); ended || err == nil {
		return err
	}
	if failure, is := errors.AsType[execwire.Failure](err); is {
		return exitFor(podoptions.NotStarted(doing + ": " + upToContainerID.ReplaceAllString(string(failure), "")))
	}
	// These messages are Kubernetes', which has no types for them. The first is that of an earlier version's API.
	for _, words := range []string{"error sending request: ", "error dialing backend: "} {
		if _, cause, found := strings.Cut(err.Error(), words); found {
			return fmt.Errorf("%s: its peer does not answer, and the service moves if that has died; see `rookery status` (%s)",
				doing, cause)
		}
	}
	if errors.Is(err, execwire.ErrBroken) {
		return fmt.Errorf("%s: its output may be incomplete; see `rookery status` (%w)", doing, err)
	}
	return fmt.Errorf("%s: %w", doing, err)
}

// ExecDetached starts a command in a container, and does not wait for it. The container needs a shell for that.
func (p *Project) ExecDetached(ctx context.Context, c container.Container, command []string, o podoptions.Exec) error {
	const script = `command -v "$1" >/dev/null || { echo "$1: not found"; exit 127; }; "$@" </dev/null >/dev/null 2>&1 &`
	return p.shell(ctx, c, o, script, command...)
}

func (p *Project) shell(ctx context.Context, c container.Container, o podoptions.Exec, script string, args ...string) error {
	var out bytes.Buffer
	command := append([]string{"sh", "-c", "exec 2>&1; " + script, "sh"}, args...)
	err := p.Exec(ctx, c, command, o, Streams{Stdout: &out})
	ended, ran := errors.AsType[*ExitError](err)
	switch {
	case err == nil || ran && ended.Code == killedCode: // the container has ended, and the shell with it
		return nil
	case out.Len() > 0:
		return fmt.Errorf("container %s: %s", c.Name, strings.TrimSpace(out.String()))
	}
	return fmt.Errorf("this needs sh in container %s: %v", c.Name, err) // not %w: the code is the shell's
}
