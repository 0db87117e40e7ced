package network_test

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/network"
)

func TestClientsOfHeldPortsWait(t *testing.T) {
	l := newLabOf(t, 2, "direct", "46")
	server, client := l.hosts[0], l.hosts[1]
	onServer := func(f func() error) {
		t.Helper()
		if err := within("/run/netns/"+server.ns, f); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(port int, timeout time.Duration, good func(error) bool) {
		t.Helper()
		for _, addr := range []string{server.addr.String(), server.other.String()} {
			if err := within("/run/netns/"+client.ns, func() error {
				conn, err := net.DialTimeout("tcp", on(addr, port), timeout)
				if err != nil {
					return err
				}
				return conn.Close()
			}); !good(err) {
				t.Errorf("%s: %v", on(addr, port), err)
			}
		}
	}
	isRefused := func(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
	for _, ports := range [][]uint16{{81}, {80, 8080}} {
		onServer(func() error { return network.HoldPorts(t.Context(), ports) })
	}
	expect(81, time.Minute, isRefused)
	expect(80, 200*time.Millisecond, os.IsTimeout)
	server.serves("next")
	expect(8080, time.Minute, func(err error) bool { return err == nil })
	for range 2 {
		onServer(func() error { return network.ReleasePorts(t.Context()) })
	}
	expect(80, time.Minute, isRefused)
}
