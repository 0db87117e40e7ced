package node

import (
	"context"
	"fmt"
	"net"

	"github.com/rundigitalplatform/rookery/internal/thread"
	"github.com/rundigitalplatform/rookery/runtime"
)

// dialIn connects from inside the network namespace of a sandbox. The address must
// be numeric, so that the dialler needs no other goroutine: only one thread is there.
func dialIn(ctx context.Context, s *runtime.Sandbox, address string) (conn net.Conn, err error) {
	path := s.NetNS
	if path == "" {
		path = fmt.Sprintf("/proc/%d/ns/net", s.PID)
	}
	err = thread.InNetwork(path, func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}
