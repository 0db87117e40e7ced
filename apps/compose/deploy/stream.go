package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/transport/websocket"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/rundigitalplatform/rookery/api/execwire"
)

// stream connects streams to the subresource exec or attach of a pod. An exit code other than 0 is an [*ExitError].
func (p *Project) stream(ctx context.Context, pod, subresource string, streams Streams, options runtime.Object) error {
	url := p.api.CoreV1().RESTClient().Get().Namespace(p.Namespace).Resource("pods").Name(pod).SubResource(subresource).
		VersionedParams(options, scheme.ParameterCodec).URL()
	command, err := p.dialCommand(ctx, url.String())
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	// Neither goroutine is waited for, because their reads cannot be interrupted.
	if streams.Stdin != nil {
		go sendInput(command, streams.Stdin, fail)
	}
	if streams.Tty && streams.TerminalSizeQueue != nil {
		go sendSizes(command, streams.TerminalSizeQueue)
	}
	code, err := command.Wait(ctx, streams.Stdout, streams.Stderr)
	if err != nil {
		return err
	}
	return Exit(code)
}

func (p *Project) dialCommand(ctx context.Context, url string) (*execwire.Client, error) {
	transport, holder, err := websocket.RoundTripperFor(p.client.Config)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	conn, err := websocket.Negotiate(transport, holder, request, execwire.Protocol)
	if refusal, is := errors.AsType[*httpstream.UpgradeFailureError](err); is {
		return nil, refusal.Cause
	} else if err != nil {
		return nil, err
	}
	return execwire.NewClient(conn), nil
}

// sendInput fails the command if input breaks off. Input that cannot be read at all, as under nohup, counts as empty.
// Wait reports a failure to send.
func sendInput(command *execwire.Client, input io.Reader, fail context.CancelCauseFunc) {
	switch sent, err := io.Copy(command, input); {
	case errors.Is(err, execwire.ErrUnread):
	case err == nil || sent == 0:
		_ = command.CloseInput()
	default:
		fail(fmt.Errorf("read its input: %w", err))
	}
}

func sendSizes(command *execwire.Client, sizes remotecommand.TerminalSizeQueue) {
	for size := sizes.Next(); size != nil && command.Resize(execwire.Size(*size)) == nil; size = sizes.Next() {
	}
}
