// Package stream serves a kubelet's streaming endpoints: logs, exec, attach and
// port forwarding, over SPDY and WebSocket.
//
// It knows pods only through Pods, which answers from what runs on this peer, so
// that it works without quorum too. Who may do what is checked by the caller.
// Package node calls it.
package stream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"k8s.io/cri-streaming/pkg/streaming/portforward"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
	"k8s.io/streaming/pkg/httpstream/wsstream"
	utilexec "k8s.io/utils/exec"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Container is one that streams can be opened to.
type Container struct {
	ID      string // empty: it has ended for good, and nothing of it is left to read
	Running bool
	TTY     bool // it was started with a terminal
	Stdin   bool
	// Exec translates the command of a request, or refuses it in the user's words. nil: it runs as it is.
	Exec func(command []string) (runtime.ExecOptions, error)
}

// Pods finds what runs here. Errors are *Error or mean that something failed inside.
type Pods interface {
	// Container returns a container of a pod; with an empty name the pod's first. previous
	// asks for the attempt before the present one.
	Container(namespace, pod, name string, previous bool) (Container, error)
	// Dial connects to a TCP port inside the pod's network.
	Dial(ctx context.Context, namespace, pod string, port int32) (net.Conn, error)
	// Has says whether the pod is on this peer.
	Has(namespace, pod string) bool
}

// Error is an answer for the user with its HTTP status.
type Error struct {
	Status  int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Connections may idle for as long as kubelet lets them.
const idleTimeout = 4 * time.Hour

type server struct {
	pods    Pods
	runtime runtime.Runtime
	log     *slog.Logger
}

// Handler serves /containerLogs/NS/POD/CONTAINER, /exec/…, /attach/… and
// /portForward/NS/POD.
func Handler(pods Pods, rt runtime.Runtime, log *slog.Logger) http.Handler {
	mux := http.NewServeMux()
	s := &server{pods, rt, log}
	mux.HandleFunc("GET /containerLogs/{namespace}/{pod}/{container}", s.logs)
	for path, serve := range map[string]http.HandlerFunc{
		"/exec/{namespace}/{pod}/{container}":   s.exec,
		"/attach/{namespace}/{pod}/{container}": s.attach,
		"/portForward/{namespace}/{pod}":        s.portForward,
	} {
		mux.HandleFunc("GET "+path, serve)
		mux.HandleFunc("POST "+path, serve)
	}
	return mux
}

func (s *server) fail(w http.ResponseWriter, err error) {
	var answer *Error
	if errors.As(err, &answer) {
		http.Error(w, answer.Message, answer.Status)
		return
	}
	s.log.Warn("serve stream", "err", err)
	http.Error(w, err.Error(), http.StatusInternalServerError)
}

// target finds the running container that a request is for.
func (s *server) target(r *http.Request) (Container, error) {
	name := r.PathValue("container")
	c, err := s.pods.Container(r.PathValue("namespace"), r.PathValue("pod"), name, false)
	if err != nil {
		return Container{}, err
	}
	if !c.Running {
		return Container{}, &Error{http.StatusBadRequest, fmt.Sprintf("container %s of pod %s is not running", name, r.PathValue("pod"))}
	}
	return c, nil
}

func (s *server) exec(w http.ResponseWriter, r *http.Request) {
	c, err := s.target(r)
	if err != nil {
		s.fail(w, err)
		return
	}
	opts, err := remotecommand.NewOptions(r)
	command := r.URL.Query()["command"]
	if err == nil && len(command) == 0 {
		err = errors.New("you must specify a command")
	}
	run := runtime.ExecOptions{Command: command}
	if err == nil && c.Exec != nil {
		run, err = c.Exec(command)
	}
	if err != nil {
		s.fail(w, &Error{http.StatusBadRequest, err.Error()})
		return
	}
	if wsstream.IsWebSocketRequestWithStreamCloseProtocol(r) {
		s.serveV5(w, r, opts, func(ctx context.Context, streams runtime.Streams) (int, error) {
			run.Streams = streams
			code, err := s.runtime.Exec(ctx, c.ID, run)
			if err != nil { // in the streaming library's words, which clients look for
				return 0, fmt.Errorf("error executing command in container: %w", err)
			}
			return code, nil
		})
		return
	}
	how := commands{runtime: s.runtime, exec: run, hangsUp: wsstream.IsWebSocketRequest(r)}
	remotecommand.ServeExec(linger(w, r), r, how, "", "", c.ID, command, opts,
		idleTimeout, remotecommand.DefaultStreamCreationTimeout, remotecommand.SupportedStreamingProtocols)
}

func (s *server) attach(w http.ResponseWriter, r *http.Request) {
	c, err := s.target(r)
	if err != nil {
		s.fail(w, err)
		return
	}
	opts, err := remotecommand.NewOptions(r)
	if err != nil {
		s.fail(w, &Error{http.StatusBadRequest, err.Error()})
		return
	}
	opts.TTY = c.TTY // the container has what it was started with, whatever is asked for
	if c.TTY {
		opts.Stderr = false
	}
	if wsstream.IsWebSocketRequestWithStreamCloseProtocol(r) {
		s.serveV5(w, r, opts, func(ctx context.Context, streams runtime.Streams) (int, error) {
			return 0, s.runtime.Attach(ctx, c.ID, streams)
		})
		return
	}
	remotecommand.ServeAttach(linger(w, r), r, commands{runtime: s.runtime}, "", "", c.ID, opts,
		idleTimeout, remotecommand.DefaultStreamCreationTimeout, remotecommand.SupportedStreamingProtocols)
}

// commands adapts runtime.Runtime to the streaming library.
type commands struct {
	runtime runtime.Runtime
	exec    runtime.ExecOptions // without its streams
	// hangsUp says that stdin ends only with the connection, as in the WebSocket protocols before v5. A command with a
	// terminal is then ended: it would wait for input for ever, once for each browser tab that was closed.
	hangsUp bool
}

func (c commands) ExecInContainer(ctx context.Context, _, _, id string, _ []string, in io.Reader, out, errOut io.WriteCloser, tty bool, resize <-chan remotecommand.TerminalSize, _ time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.hangsUp && tty && in != nil {
		in = endingReader{in, cancel}
	}
	c.exec.Streams = streams(ctx, in, out, errOut, tty, resize)
	code, err := c.runtime.Exec(ctx, id, c.exec)
	if err != nil {
		return err
	}
	if code != 0 {
		return utilexec.CodeExitError{Err: fmt.Errorf("command terminated with exit code %d", code), Code: code}
	}
	return nil
}

// endingReader calls ended when there is no more to read.
type endingReader struct {
	from  io.Reader
	ended func()
}

func (e endingReader) Read(p []byte) (int, error) {
	n, err := e.from.Read(p)
	if err != nil {
		e.ended()
	}
	return n, err
}

func (c commands) AttachContainer(ctx context.Context, _, _, id string, in io.Reader, out, errOut io.WriteCloser, tty bool, resize <-chan remotecommand.TerminalSize) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return c.runtime.Attach(ctx, id, streams(ctx, in, out, errOut, tty, resize))
}

// streams translates; a nil interface must stay one.
func streams(ctx context.Context, in io.Reader, out, errOut io.WriteCloser, tty bool, resize <-chan remotecommand.TerminalSize) runtime.Streams {
	s := runtime.Streams{TTY: tty}
	if in != nil {
		s.Stdin = in
	}
	if out != nil {
		s.Stdout = out
	}
	if errOut != nil && !tty {
		s.Stderr = errOut
	}
	if tty && resize != nil {
		s.Resize = sizesOf(ctx, resize)
	}
	return s
}

// sizesOf passes terminal sizes on to the runtime until ctx ends.
func sizesOf[S ~struct{ Width, Height uint16 }](ctx context.Context, from <-chan S) <-chan runtime.Size {
	sizes := make(chan runtime.Size)
	go func() {
		defer close(sizes)
		for {
			select {
			case <-ctx.Done():
				return
			case size, ok := <-from:
				if !ok {
					return
				}
				select {
				case sizes <- runtime.Size(size):
				case <-ctx.Done():
					return
				}
			}
		}
	}()
	return sizes
}

func (s *server) portForward(w http.ResponseWriter, r *http.Request) {
	namespace, pod := r.PathValue("namespace"), r.PathValue("pod")
	if !s.pods.Has(namespace, pod) {
		s.fail(w, &Error{http.StatusNotFound, fmt.Sprintf("pod %s/%s is not on this peer", namespace, pod)})
		return
	}
	opts, err := portforward.NewV4Options(r)
	if err != nil {
		s.fail(w, &Error{http.StatusBadRequest, err.Error()})
		return
	}
	portforward.ServePortForward(w, r, forwarder{s.pods, namespace}, pod, "", opts,
		idleTimeout, remotecommand.DefaultStreamCreationTimeout, portforward.SupportedProtocols)
}

type forwarder struct {
	pods      Pods
	namespace string
}

// PortForward copies both ways until the pod's side has ended and, for a client
// that still sends, until it stops too.
func (f forwarder) PortForward(ctx context.Context, pod, _ string, port int32, stream io.ReadWriteCloser) error {
	defer stream.Close()
	conn, err := f.pods.Dial(ctx, f.namespace, pod, port)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	sent := make(chan error, 1)
	go func() {
		_, err := io.Copy(conn, stream)
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			err = errors.Join(err, half.CloseWrite())
		}
		sent <- err
	}()
	_, err = io.Copy(stream, conn)
	stream.Close()
	<-sent // the pod is done; what its side still refused to take is no failure
	return err
}
