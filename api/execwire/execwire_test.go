package execwire

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"
	"google.golang.org/grpc/test/bufconn"
)

// connect serves a command over a connection that buffers 1 MiB, as sockets do. closed ends with the server's end.
func connect(t *testing.T, run Command) (ws *websocket.Conn, closed <-chan struct{}) {
	listener, done := bufconn.Listen(1<<20), make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(done)
		_ = Serve(w, r, true, run) // the client's result is what counts
	})}
	go server.Serve(listener)
	dialer := websocket.Dialer{NetDial: func(_, _ string) (net.Conn, error) { return listener.Dial() }, Subprotocols: []string{Protocol}}
	ws, _, err := dialer.DialContext(t.Context(), "ws://peer/", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ws.Close(); server.Close(); <-done })
	return ws, done
}

// slowly takes an hour for each write.
type slowly struct{ got bytes.Buffer }

func (s *slowly) Write(p []byte) (int, error) {
	time.Sleep(time.Hour)
	return s.got.Write(p)
}

func TestOutputIsCompleteHoweverSlowlyItIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dump := bytes.Repeat([]byte("0123456789abcde\n"), 1<<15)
		ws, closed := connect(t, func(_ context.Context, s Streams) (int, error) {
			_, err := io.Copy(s.Stdout, struct{ io.Reader }{bytes.NewReader(dump)})
			return 3, err
		})
		// kubectl gives up after a minute without a pong, which is 32 KiB at the pace of a modem.
		var out slowly
		atPong := 0
		ws.SetPongHandler(func(string) error {
			if atPong += 32 << 10; out.got.Len() > atPong {
				t.Errorf("no pong came between byte %d and byte %d", atPong, out.got.Len())
			}
			return nil
		})
		time.Sleep(time.Hour)
		select {
		case <-closed:
			t.Fatal("the server closed the connection before its output was read")
		default:
		}
		code, err := NewClient(ws).Wait(t.Context(), &out, nil)
		if code != 3 || err != nil || !bytes.Equal(out.got.Bytes(), dump) || atPong < len(dump) {
			t.Errorf("code %d, %v, %d of %d bytes, and pongs for %d", code, err, out.got.Len(), len(dump), atPong)
		}
	})
}

func TestInputIsCompleteHoweverSlowlyItIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dump := bytes.Repeat([]byte("0123456789abcde\n"), 1<<17)
		var in slowly
		ws, _ := connect(t, func(_ context.Context, s Streams) (int, error) {
			_, err := io.Copy(&in, s.Stdin)
			return 0, err
		})
		client := NewClient(ws)
		var sending sync.WaitGroup
		sending.Go(func() {
			_, err := client.Write(dump)
			if err := errors.Join(err, client.CloseInput()); err != nil {
				t.Error(err)
			}
		})
		code, err := client.Wait(t.Context(), nil, nil)
		if sending.Wait(); code != 0 || err != nil || !bytes.Equal(in.got.Bytes(), dump) {
			t.Errorf("code %d, %v, %d of %d bytes", code, err, in.got.Len(), len(dump))
		}
	})
}

func TestABrokenConnectionIsNoEndOfInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ws, closed := connect(t, func(ctx context.Context, s Streams) (int, error) {
			if text, err := io.ReadAll(s.Stdin); err == nil || ctx.Err() == nil {
				t.Errorf("the command took %q for all of its input", text)
			}
			return 0, nil
		})
		client := NewClient(ws)
		if _, err := io.WriteString(client, "DELETE FROM orders"); err != nil {
			t.Fatal(err)
		}
		client.Close()
		<-closed
		if _, err := client.Wait(t.Context(), nil, nil); !errors.Is(err, ErrBroken) {
			t.Errorf("the client's result is %v", err)
		}
	})
}

func TestSizesAndFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ws, _ := connect(t, func(_ context.Context, s Streams) (int, error) {
			time.Sleep(time.Second)
			if size := <-s.Resize; size != (Size{120, 40}) {
				t.Errorf("the size is %v", size)
			}
			return 0, errors.New("no such file")
		})
		client := NewClient(ws)
		if err := errors.Join(client.Resize(Size{80, 24}), client.Resize(Size{120, 40})); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Wait(t.Context(), nil, nil); err != Failure("no such file") {
			t.Errorf("the result is %v", err)
		}
	})
}
