// Package listening reads at which TCP and UDP ports the programs of this machine wait for clients.
// It opens no socket, so it never keeps a program from its port. Package network/services asks it about published ports.
package listening

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

// Socket is a TCP socket that listens, or a UDP socket that is not connected.
type Socket struct {
	// Port has no address if the socket is bound to "::", which takes clients of both IP families as a rule.
	Port  published.Port
	Inode uint64
}

// The states of sockets in /proc/net (include/net/tcp_states.h).
const (
	stateUnconnected = "07"
	stateListening   = "0A"
)

// Sockets returns those of the process's network namespace.
func Sockets() ([]Socket, error) {
	tcp, err := diagnoseTCP()
	if err != nil { // a kernel without tcp_diag
		tcp, err = read(corev1.ProtocolTCP)
	}
	if err != nil {
		return nil, err
	}
	udp, err := read(corev1.ProtocolUDP)
	return append(tcp, udp...), err
}

// read returns the sockets of a protocol from /proc/net.
func read(protocol corev1.Protocol) (all []Socket, err error) {
	for _, family := range []string{"", "6"} {
		file, err := os.Open("/proc/net/" + strings.ToLower(string(protocol)) + family)
		if errors.Is(err, fs.ErrNotExist) && family == "6" {
			continue // a kernel without IPv6
		}
		if err != nil {
			return nil, fmt.Errorf("list sockets: %w", err)
		}
		found, err := parse(file, protocol)
		if err := errors.Join(err, file.Close()); err != nil {
			return nil, fmt.Errorf("list sockets of %s: %w", file.Name(), err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// parse reads one table. That of TCP has its listeners first, and is not read further: a busy machine has many
// thousand connections.
func parse(table io.Reader, protocol corev1.Protocol) (all []Socket, err error) {
	lines := bufio.NewScanner(table)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 10 {
			return nil, fmt.Errorf("line %q is too short", lines.Text())
		}
		if protocol == corev1.ProtocolTCP && fields[3] != stateListening {
			break
		}
		if protocol == corev1.ProtocolUDP && fields[3] != stateUnconnected {
			continue
		}
		port, err1 := parsePort(fields[1], protocol)
		inode, err2 := strconv.ParseUint(fields[9], 10, 64)
		if err := errors.Join(err1, err2); err != nil {
			return nil, fmt.Errorf("line %q: %w", lines.Text(), err)
		}
		all = append(all, Socket{port, inode})
	}
	return all, lines.Err()
}

// parsePort reads ADDRESS:PORT in hexadecimal. The address is in words of the machine's byte order.
func parsePort(text string, protocol corev1.Protocol) (published.Port, error) {
	address, port, _ := strings.Cut(text, ":")
	raw, err1 := hex.DecodeString(address)
	number, err2 := strconv.ParseUint(port, 16, 16)
	if err1 != nil || err2 != nil || len(raw) != 4 && len(raw) != 16 {
		return published.Port{}, fmt.Errorf("%q is no address and port", text)
	}
	for word := raw; len(word) > 0; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	return portAt(protocol, raw, uint16(number)), nil
}

// portAt is the port of a socket that is bound to the address, which is in network byte order.
func portAt(protocol corev1.Protocol, address []byte, number uint16) published.Port {
	port := published.One(protocol, int32(number))
	if addr, _ := netip.AddrFromSlice(address); addr != netip.IPv6Unspecified() {
		port.Addr = addr.Unmap()
	}
	return port
}
