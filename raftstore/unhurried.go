package raftstore

import (
	"net"
	"sync"
	"time"
)

// slowest is the line that a request has time for, in bytes a second.
const slowest = 64 << 10

// unhurried is a connection whose deadlines move with what was sent and not answered yet: Raft gives each request the
// same time, however large it is. That time counts from the last write, so a snapshot ends only when it stalls.
type unhurried struct {
	net.Conn

	mu          sync.Mutex
	unanswered  int
	wrote       time.Time // when the last write began
	read, write time.Time // as they were set; zero: none
}

// SetDeadline implements [net.Conn].
func (c *unhurried) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read, c.write = t, t
	return c.Conn.SetDeadline(c.later(t))
}

// SetReadDeadline implements [net.Conn].
func (c *unhurried) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = t
	return c.Conn.SetReadDeadline(c.later(t))
}

// SetWriteDeadline implements [net.Conn].
func (c *unhurried) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write = t
	return c.Conn.SetWriteDeadline(c.later(t))
}

// later is t with the time that the line needs. Called with mu.
func (c *unhurried) later(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	if c.wrote.After(t) {
		t = c.wrote
	}
	return t.Add(time.Duration(c.unanswered) * time.Second / slowest)
}

// Write implements [net.Conn].
func (c *unhurried) Write(p []byte) (int, error) {
	c.mu.Lock()
	c.unanswered, c.wrote = c.unanswered+len(p), time.Now()
	// Who waits for an answer meanwhile waits for this one, too.
	err := c.Conn.SetReadDeadline(c.later(c.read))
	if err == nil {
		err = c.Conn.SetWriteDeadline(c.later(c.write))
	}
	c.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// Read implements [net.Conn].
func (c *unhurried) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.mu.Lock()
		c.unanswered = 0
		c.mu.Unlock()
	}
	return n, err
}
