package listening

import (
	"encoding/binary"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// diagRequest and diagAnswer are inet_diag_req_v2 and inet_diag_msg of sock_diag(7).
type (
	diagRequest struct {
		Family, Protocol, _, _ uint8
		States                 uint32
		_                      [48]byte
	}
	diagAnswer struct {
		_       [4]byte
		Port    [2]byte // in network byte order
		_       [2]byte
		Address [16]byte
		_       [44]byte
		Inode   uint32
	}
)

// diagnoseTCP asks the kernel for the TCP sockets that listen. For /proc/net/tcp, and for package netlink, which asks
// for all states, it would walk its whole table of connections: milliseconds each time, however few there are.
func diagnoseTCP() (all []Socket, err error) {
	for family, size := range map[uint8]int{unix.AF_INET: 4, unix.AF_INET6: 16} {
		request := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		listeners := diagRequest{Family: family, Protocol: unix.IPPROTO_TCP, States: 1 << unix.BPF_TCP_LISTEN}
		if request.RawData, err = binary.Append(nil, binary.NativeEndian, listeners); err != nil {
			return nil, fmt.Errorf("encode the request for sockets: %w", err)
		}
		messages, err := request.Execute(unix.NETLINK_SOCK_DIAG, nl.SOCK_DIAG_BY_FAMILY)
		if err != nil {
			return nil, fmt.Errorf("ask for sockets: %w", err)
		}
		for _, message := range messages {
			var a diagAnswer
			if _, err := binary.Decode(message, binary.NativeEndian, &a); err != nil {
				return nil, fmt.Errorf("decode a socket: %w", err)
			}
			port := portAt(corev1.ProtocolTCP, a.Address[:size], binary.BigEndian.Uint16(a.Port[:]))
			all = append(all, Socket{port, uint64(a.Inode)})
		}
	}
	return all, nil
}
