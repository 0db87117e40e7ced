package cluster

import (
	"context"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// A path may drop large packets silently, and peers must talk before they can measure it. So their packets fit into
// 1280 bytes, which every link of IPv6 and every common tunnel carries. On Ethernet that costs 1 % of the throughput.
const (
	// maxSegment leaves room for the headers of IPv6 and TCP.
	maxSegment = 1280 - 40 - 20
	// maxDatagram leaves room for those of IPv6 and UDP, and for the checksum, which memberlist does not count.
	maxDatagram = 1200
)

// listenTCP listens for connections whose segments are at most maxSegment, in both directions.
func listenTCP(stack sockets.Stack, addr string) (net.Listener, error) {
	lc := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		return sockets.SetRawTCP(raw, unix.TCP_MAXSEG, maxSegment)
	}}
	lc.SetMultipathTCP(false) // which lacks the option on most kernels
	return stack.Listen(context.Background(), lc, "tcp", addr)
}
