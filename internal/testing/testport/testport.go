// Package testport finds ports for servers that tests start on loopback.
package testport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

var given sync.Map // of int

// Free returns a port that is free on 127.0.0.1 for TCP and UDP, and that it has not returned before. The port is below
// the kernel's ephemeral range, so no connection and no listener on port 0 takes it before the server binds it.
func Free(t testing.TB) uint16 {
	t.Helper()
	var err error
	for range 1000 {
		port := 10000 + rand.IntN(20000)
		if _, taken := given.LoadOrStore(port, true); taken {
			continue
		}
		if err = bind(fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			return uint16(port)
		}
	}
	t.Fatalf("no free port on 127.0.0.1: %v", err)
	return 0
}

func bind(addr string) error {
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	return udp.Close()
}
