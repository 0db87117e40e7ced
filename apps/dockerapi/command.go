package dockerapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/gorilla/websocket"

	"github.com/rundigitalplatform/rookery/api/execwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// commandSpec is what a command is started with. words may carry a podoptions.Exec.
type commandSpec struct {
	namespace, pod, container string
	words                     []string
	stdin, tty                bool
}

func (c *instance) command(words []string) commandSpec {
	return commandSpec{namespace: c.Namespace, pod: c.Pod.Name, container: c.Spec.Name, words: words}
}

// start starts a command, for which the caller has to wait.
func (c Caller) start(ctx context.Context, spec commandSpec) (*execwire.Client, error) {
	header, err := c.header()
	if err != nil {
		return nil, err
	}
	query := url.Values{
		"container": {spec.container}, "command": spec.words, "stdout": {"true"}, "stderr": {strconv.FormatBool(!spec.tty)},
		"stdin": {strconv.FormatBool(spec.stdin)}, "tty": {strconv.FormatBool(spec.tty)},
	}
	dialer := websocket.Dialer{
		NetDialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return c.Dial(ctx) },
		Subprotocols:   []string{execwire.Protocol}, ReadBufferSize: execwire.BufferSize, WriteBufferSize: execwire.BufferSize,
	}
	_, host, _ := strings.Cut(c.URL, "://") // Dial has seen to TLS
	conn, answer, err := dialer.DialContext(ctx,
		fmt.Sprintf("ws://%s/api/v1/namespaces/%s/pods/%s/exec?%s", host, spec.namespace, spec.pod, query.Encode()), header)
	if err != nil {
		return nil, refusalOf(answer, err)
	}
	return execwire.NewClient(conn), nil
}

// waitFor is [execwire.Client.Wait] with a [podoptions.NotStarted] for a command that has no exit code.
func waitFor(ctx context.Context, running *execwire.Client, stdout, stderr io.Writer) (int, error) {
	code, err := running.Wait(ctx, stdout, stderr)
	if failure, is := errors.AsType[execwire.Failure](err); is {
		return 0, podoptions.NotStarted(strings.ReplaceAll(string(failure), "Internal error occurred: ", ""))
	}
	return code, err
}
