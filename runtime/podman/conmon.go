package podman

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// conmon is a connection to the attach socket of a container's monitor. Each packet to it is input. Each one from it is
// output, after a byte that names the stream.
type conmon struct{ *net.UnixConn }

const (
	stderrPacket = 3
	// conmon cuts off a packet of over 32 KiB, and sends none of over 8 KiB.
	packetSize = 16 << 10
)

// dialConmon connects to the monitor of a running container. Podman's attach would do the same. But it prepares a container
// for another run if that has just ended, and so forgets the end and the exit code.
func dialConmon(data *inspection) (conmon, error) {
	path := filepath.Join(filepath.Dir(data.OCIConfigPath), "attach")
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0) // the path is too long for an address
	if err == nil {
		defer unix.Close(fd)
		var conn *net.UnixConn
		if conn, err = net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: fmt.Sprint("/proc/self/fd/", fd)}); err == nil {
			return conmon{conn}, nil
		}
	}
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ECONNREFUSED) {
		return conmon{}, errNotRunning
	}
	return conmon{}, fmt.Errorf("connect to %s: %w", path, err)
}

// pump moves bytes between the container and the caller's streams until one of them or ctx ends. The goroutine that reads
// Stdin ends with its next read: nothing can interrupt a plain io.Reader.
func (c conmon) pump(ctx context.Context, streams runtime.Streams) error {
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if streams.Stdin != nil {
		go c.send(streams.Stdin)
	}
	for packet := make([]byte, packetSize); ; {
		n, err := c.Read(packet)
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, unix.ECONNRESET): // conmon has left input unread, and the last output is still to come
			continue
		case err != nil:
			return err
		}
		to := streams.Stdout
		if packet[0] == stderrPacket {
			to = streams.Stderr
		}
		if _, err := orDiscard(to).Write(packet[1:n]); err != nil {
			return fmt.Errorf("copy its output: %w", err)
		}
	}
}

// send gives the container its input. An error is the end of either, and then the container sees the end of its input.
func (c conmon) send(input io.Reader) {
	// Without their own ways to copy, both keep to the size of the buffer.
	_, _ = io.CopyBuffer(struct{ io.Writer }{c}, struct{ io.Reader }{input}, make([]byte, packetSize))
	_ = c.CloseWrite()
}

func orDiscard(w io.Writer) io.Writer {
	if w == nil {
		return io.Discard
	}
	return w
}
