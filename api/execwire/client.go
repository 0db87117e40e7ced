package execwire

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/gorilla/websocket"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/remotecommand"
)

var (
	// ErrBroken means that the connection ended before the command's result arrived, so output may be missing.
	ErrBroken = errors.New("the connection to the container's peer broke")
	// ErrUnread means that input could not be sent. [Client.Wait] returns the reason.
	ErrUnread = errors.New("the command reads no more")
)

// Failure is the peer's message about a command that has no exit code, usually because it could not be started.
type Failure string

func (f Failure) Error() string { return string(f) }

// Client is the caller's end. Unlike client-go's executor it sets no deadlines, so a command may take any time to read
// its input, and the caller any time to read the output. TCP keepalives detect a dead peer.
type Client struct{ conn }

// NewClient takes over a connection that has negotiated [Protocol]. The caller must call Wait or Close.
func NewClient(ws *websocket.Conn) *Client { return &Client{conn{ws: ws}} }

// Write sends to the command's standard input.
func (c *Client) Write(p []byte) (int, error) {
	if err := c.send(remotecommand.StreamStdIn, p); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrUnread, err)
	}
	return len(p), nil
}

// CloseInput ends the command's standard input.
func (c *Client) CloseInput() error {
	return c.send(remotecommand.StreamClose, []byte{remotecommand.StreamStdIn})
}

// Resize sets the size of the command's terminal.
func (c *Client) Resize(size Size) error { return c.sendJSON(remotecommand.StreamResize, size) }

// Close hangs up, which ends the command.
func (c *Client) Close() error { return c.ws.Close() }

// Wait copies the command's output, and returns its exit code. It hangs up when ctx ends, or when a write fails. A nil
// writer discards.
func (c *Client) Wait(ctx context.Context, stdout, stderr io.Writer) (int, error) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	var status []byte
	for {
		_, message, err := c.ws.ReadMessage()
		switch {
		case err != nil && len(status) > 0: // output may follow the status
			return exitCodeOf(status)
		case err != nil:
			return 0, cmp.Or(context.Cause(ctx), fmt.Errorf("%w: %w", ErrBroken, err))
		case len(message) < 2:
		case message[0] == remotecommand.StreamStdOut && stdout != nil:
			_, err = stdout.Write(message[1:])
		case message[0] == remotecommand.StreamStdErr && stderr != nil:
			_, err = stderr.Write(message[1:])
		case message[0] == remotecommand.StreamErr:
			status = append(status, message[1:]...)
		}
		if err != nil {
			return 0, err
		}
	}
}

func exitCodeOf(text []byte) (int, error) {
	var status metav1.Status
	if err := json.Unmarshal(text, &status); err != nil {
		return 0, fmt.Errorf("read the command's result: %w", err)
	} else if status.Status == metav1.StatusSuccess {
		return 0, nil
	}
	for _, cause := range cmp.Or(status.Details, &metav1.StatusDetails{}).Causes {
		if cause.Type == remotecommand.ExitCodeCauseType {
			return strconv.Atoi(cause.Message)
		}
	}
	return 0, Failure(status.Message)
}
