package lan

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fails(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

func read(c net.Conn) error {
	_, err := c.Read(make([]byte, 1))
	return err
}

// connect returns both ends of a connection from one stack to another, at an address of that.
func connect(t *testing.T, from, to sockets.Stack, at string) (client, server net.Conn, l net.Listener) {
	t.Helper()
	l, err := to.Listen(t.Context(), net.ListenConfig{}, "tcp", at+":0")
	must(t, err)
	client, err = from.Dial(t.Context(), net.Dialer{}, "tcp", l.Addr().String())
	must(t, err)
	server, err = l.Accept()
	must(t, err)
	t.Cleanup(func() { client.Close(); server.Close(); l.Close() })
	return client, server, l
}

// The simulated sockets do what the kernel's do.
func TestConformance(t *testing.T) {
	const loopback = "127.0.0.1"
	suite := map[string]func(*testing.T, sockets.Stack){
		"bytes come in order, and then the end": func(t *testing.T, s sockets.Stack) {
			client, server, _ := connect(t, s, s, loopback)
			must(t, s.SetUserTimeout(client, time.Minute))
			for _, word := range []string{"one", "", "two"} {
				_, err := io.WriteString(client, word)
				must(t, err)
			}
			must(t, client.Close())
			if got, err := io.ReadAll(server); string(got) != "onetwo" || err != nil {
				t.Errorf("got %q, %v", got, err)
			}
			if client.LocalAddr().String() != server.RemoteAddr().(*net.TCPAddr).String() {
				t.Errorf("%s is seen as %s", client.LocalAddr(), server.RemoteAddr())
			}
		},
		"a deadline ends a read, and not the connection": func(t *testing.T, s sockets.Stack) {
			client, server, _ := connect(t, s, s, loopback)
			time.AfterFunc(time.Millisecond, func() { server.SetDeadline(time.Now().Add(time.Millisecond)) })
			err := read(server)
			if timeout, is := err.(net.Error); !is || !timeout.Timeout() {
				t.Errorf("%v is no timeout", err)
			}
			_, err = server.Write([]byte{1})
			fails(t, err, os.ErrDeadlineExceeded)
			must(t, server.SetDeadline(time.Time{}))
			_, err = client.Write([]byte{1})
			must(t, errors.Join(err, read(server)))
		},
		"closing ends a read and an accept": func(t *testing.T, s sockets.Stack) {
			client, _, l := connect(t, s, s, loopback)
			time.AfterFunc(time.Millisecond, func() { client.Close(); l.Close() })
			fails(t, read(client), net.ErrClosed)
			_, err := l.Accept()
			fails(t, err, net.ErrClosed)
		},
		"writing to an end that is closed fails": func(t *testing.T, s sockets.Stack) {
			client, server, _ := connect(t, s, s, loopback)
			must(t, server.Close())
			var err error
			for began := time.Now(); err == nil && time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
				_, err = client.Write([]byte{1})
			}
			if !errors.Is(err, syscall.EPIPE) {
				fails(t, err, syscall.ECONNRESET)
			}
		},
		"a port is taken, and then refuses": func(t *testing.T, s sockets.Stack) {
			_, _, l := connect(t, s, s, loopback)
			_, err := s.Listen(t.Context(), net.ListenConfig{}, "tcp", l.Addr().String())
			fails(t, err, syscall.EADDRINUSE)
			must(t, l.Close())
			_, err = s.Dial(t.Context(), net.Dialer{}, "tcp", l.Addr().String())
			fails(t, err, syscall.ECONNREFUSED)
		},
		"datagrams stay apart, and can be answered": func(t *testing.T, s sockets.Stack) {
			server, err := s.ListenPacket(t.Context(), net.ListenConfig{}, "udp", loopback+":0")
			must(t, err)
			client, err := s.Dial(t.Context(), net.Dialer{}, "udp", server.LocalAddr().String())
			must(t, err)
			defer client.Close()
			buffer := make([]byte, 10)
			for _, word := range []string{"one", "two"} {
				_, err := io.WriteString(client, word)
				must(t, err)
			}
			n, from, err := server.ReadFrom(buffer)
			if string(buffer[:n]) != "one" || err != nil {
				t.Fatalf("got %q, %v", buffer[:n], err)
			}
			_, err = server.WriteTo([]byte{1}, from.(*net.UDPAddr))
			must(t, errors.Join(err, read(client), server.Close()))
			_, _, err = server.ReadFrom(buffer)
			fails(t, err, net.ErrClosed)
		},
		"loopback is among the addresses": func(t *testing.T, s sockets.Stack) {
			all, err := s.Addresses()
			if !slices.ContainsFunc(all, func(a sockets.Address) bool { return a.Prefix.String() == loopback+"/8" }) {
				t.Errorf("got %v, %v", all, err)
			}
		},
	}
	for name, test := range suite {
		t.Run("kernel/"+name, func(t *testing.T) { test(t, sockets.Kernel{}) })
		t.Run("simulated/"+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, New(netip.MustParsePrefix("192.0.2.0/24")).Add().Process()) })
		})
	}
}

// What a client's read ends with after each fault of its server, and when.
func TestFaults(t *testing.T) {
	outage := func(p *Port) { p.SetPower(false); time.AfterFunc(time.Second, func() { p.SetPower(true) }) }
	for name, c := range map[string]struct {
		fault       func(*Port, *Stack)
		writes      bool
		userTimeout time.Duration
		want        error
		after       time.Duration
	}{
		"the process ends":      {func(_ *Port, s *Stack) { s.End() }, false, 0, io.EOF, 0},
		"a reboot, when idle":   {func(p *Port, _ *Stack) { outage(p) }, false, 0, syscall.ECONNRESET, 15 * time.Second},
		"a reboot, with data":   {func(p *Port, _ *Stack) { outage(p) }, true, 0, syscall.ECONNRESET, time.Second},
		"a cut, when idle":      {func(p *Port, _ *Stack) { p.SetPlugged(false) }, false, 0, syscall.ETIMEDOUT, 150 * time.Second},
		"a cut, with a timeout": {func(p *Port, _ *Stack) { p.SetPlugged(false) }, true, 10 * time.Second, syscall.ETIMEDOUT, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := New(netip.MustParsePrefix("192.0.2.0/24"))
				from, there := n.Add().Process(), n.Add()
				to := there.Process()
				client, _, _ := connect(t, from, to, there.Addr().String())
				must(t, from.SetUserTimeout(client, c.userTimeout))
				began := time.Now()
				if c.fault(there, to); c.writes {
					_, err := client.Write([]byte{1})
					must(t, err)
				}
				fails(t, read(client), c.want)
				if took := time.Since(began).Truncate(time.Second); took != c.after {
					t.Errorf("it took %s, want %s", took, c.after)
				}
			})
		})
	}
}
