package execwire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/remotecommand"
)

// kubectl gives up if it reads no pong for a minute. The answers to its pings can be later than that: they queue behind
// megabytes of output, and the pings behind input that the command has not read. So the server sends unsolicited pongs
// (RFC 6455, section 5.5.3) among the output and at intervals.
const (
	pongBytes    = 16 << 10
	pongInterval = 15 * time.Second
)

// Streams are the streams of a command, as the server hands them to it.
type Streams struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Resize         <-chan Size
}

// Command runs a command, and returns its exit code. Its context ends when the client hangs up.
type Command func(context.Context, Streams) (int, error)

// Serve upgrades a request, runs a command, and sends its result. It then waits until the client hangs up, however long
// the client takes to read the output: closing earlier would reset the connection and discard the unread part. Without
// stdin, input is dropped. The error is for a log; the client has its answer, or is gone.
func Serve(w http.ResponseWriter, r *http.Request, stdin bool, run Command) error {
	upgrader := websocket.Upgrader{
		Subprotocols: []string{Protocol}, ReadBufferSize: BufferSize, WriteBufferSize: BufferSize,
		CheckOrigin: func(*http.Request) bool { return true }, // the API has authenticated the request
	}
	ws, err := upgrader.Upgrade(w, r, nil)
	if err != nil {
		return err
	}
	s := &server{conn: conn{ws: ws}, sizes: make(chan Size, 1)}
	ws.SetPingHandler(s.answerPing)
	input, toInput := io.Pipe()
	if !stdin {
		input.Close()
	}
	ctx, hangUp := context.WithCancel(r.Context())
	context.AfterFunc(ctx, func() { input.Close(); ws.Close() })
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer hangUp()
	tasks.Go(func() { defer hangUp(); s.receive(toInput) })
	tasks.Go(func() { defer hangUp(); s.keepAlive(ctx) })

	if err := s.send(remotecommand.StreamStdOut, nil); err != nil { // clients take this for the start
		return err
	}
	code, err := run(ctx, Streams{
		Stdin: input, Resize: s.sizes,
		Stdout: &output{server: s, stream: remotecommand.StreamStdOut},
		Stderr: &output{server: s, stream: remotecommand.StreamStdErr},
	})
	input.Close()
	if err := s.finish(code, err); err != nil {
		return fmt.Errorf("send the command's result: %w", err)
	}
	<-ctx.Done()
	return nil
}

type server struct {
	conn
	sizes chan Size // holds the latest size
}

// receive reads until the client hangs up. Only the client's own signal ends the input: a command must not mistake a
// broken connection for the end of its data.
func (s *server) receive(input io.WriteCloser) {
	buffer := make([]byte, BufferSize)
	for {
		_, message, err := s.ws.NextReader()
		if err != nil {
			return
		}
		if _, err := io.ReadFull(message, buffer[:1]); err != nil {
			continue // an empty message, or an error that NextReader returns too
		}
		switch buffer[0] {
		case remotecommand.StreamStdIn:
			_, _ = io.CopyBuffer(input, message, buffer) // input that the command no longer reads is dropped
		case remotecommand.StreamClose:
			if _, err := io.ReadFull(message, buffer[:1]); err == nil && buffer[0] == remotecommand.StreamStdIn {
				input.Close()
			}
		case remotecommand.StreamResize:
			s.resize(message)
		}
	}
}

// resize replaces a size that the command has not taken yet. It ignores a malformed one.
func (s *server) resize(message io.Reader) {
	var size Size
	if json.NewDecoder(io.LimitReader(message, 1<<10)).Decode(&size) != nil {
		return
	}
	select {
	case <-s.sizes:
	default:
	}
	s.sizes <- size
}

// keepAlive returns when ctx ends or the connection has failed.
func (s *server) keepAlive(ctx context.Context) {
	for ticks := time.Tick(pongInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			if err := s.pong(nil); err != nil && !errors.Is(err, websocket.ErrCloseSent) {
				return
			}
		}
	}
}

// answerPing replaces the library's handler, whose write deadline of a second would break a congested connection.
func (s *server) answerPing(data string) error {
	if err := s.pong([]byte(data)); !errors.Is(err, websocket.ErrCloseSent) {
		return err
	}
	return nil
}

func (s *server) pong(data []byte) error {
	return s.ws.WriteControl(websocket.PongMessage, data, time.Time{})
}

func (s *server) finish(code int, failure error) error {
	status := metav1.Status{Status: metav1.StatusFailure}
	switch {
	case failure != nil:
		status.Code, status.Reason, status.Message = http.StatusInternalServerError, metav1.StatusReasonInternalError, failure.Error()
	case code != 0:
		status.Reason, status.Message = remotecommand.NonZeroExitCodeReason, fmt.Sprintf("command terminated with exit code %d", code)
		status.Details = &metav1.StatusDetails{
			Causes: []metav1.StatusCause{{Type: remotecommand.ExitCodeCauseType, Message: strconv.Itoa(code)}},
		}
	default:
		status.Status = metav1.StatusSuccess
	}
	if err := s.sendJSON(remotecommand.StreamErr, status); err != nil {
		return err
	}
	return s.ws.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), time.Time{})
}

// output is one of the command's output streams.
type output struct {
	*server
	stream    byte
	sincePong int // bytes
}

func (o *output) Write(p []byte) (int, error) {
	if err := o.send(o.stream, p); err != nil {
		return 0, err
	}
	if o.sincePong += len(p); o.sincePong < pongBytes {
		return len(p), nil
	}
	o.sincePong = 0
	return len(p), o.pong(nil)
}
