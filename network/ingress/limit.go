package ingress

import (
	"net"
	"sync"
)

// limited is a TCP listener with a bound on its open connections; more wait. Unlike those of netutil.LimitListener, they can end
// one direction and go on in the other.
type limited struct {
	net.Listener
	slots  chan struct{}
	closed chan struct{}
	once   sync.Once
}

func limit(l net.Listener, most int) *limited {
	return &limited{Listener: l, slots: make(chan struct{}, most), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (l *limited) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	c, err := l.Listener.Accept()
	if err != nil {
		<-l.slots
		return nil, err
	}
	tcp, ofKernel := c.(*net.TCPConn)
	if !ofKernel { // so it takes no file descriptor
		<-l.slots
		return c, nil
	}
	return &limitedConn{TCPConn: tcp, slots: l.slots}, nil
}

// Close implements net.Listener.
func (l *limited) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

type limitedConn struct {
	*net.TCPConn
	slots chan struct{}
	once  sync.Once
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	defer c.once.Do(func() { <-c.slots })
	return c.TCPConn.Close()
}
