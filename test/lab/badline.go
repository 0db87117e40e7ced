package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const narrowRules = `table bridge narrow {
	chain forward { type filter hook forward priority 0; iifname != %[1]q oifname != %[1]q meta length > %[2]d drop; }
}
`

// WithPathMTU calls during while the switch silently drops larger packets between peers. Their segmentation offload
// stays off afterwards: with it, the switch would see many small packets as one large one.
func (l *Lab) WithPathMTU(ctx context.Context, mtu int, during func() error) error {
	for _, h := range l.Peers() {
		if err := ip(ctx, "-n", l.netns(h.Name), "link", "set", "eth0", "gso_max_segs", "1"); err != nil {
			return err
		}
	}
	if err := inNetns(ctx, l.lan(), fmt.Sprintf(narrowRules, port(Client), mtu), "nft", "-f", "-"); err != nil {
		return err
	}
	return errors.Join(during(), inNetns(ctx, l.lan(), "", "nft", "delete table bridge narrow"))
}

// Line is a bad cable. In each direction it acts as netem's `loss LOSS delay JITTER JITTER`.
type Line struct {
	Loss   float64       // the share of frames that are dropped, from 0 to 1
	Jitter time.Duration // positive; a frame takes from no time to twice this, so frames overtake each other
}

const spliceLine = `link add line up type bridge
link set line-host master line up
link set line-switch master switch up
link set %s master line
`

// WithLine calls during while a host has a bad cable; one host at a time. Not every kernel has netem, so this process
// carries the frames between two TAP devices.
func (l *Lab) WithLine(ctx context.Context, host string, line Line, during func() error) error {
	near, err := l.openTap("line-host")
	if err != nil {
		return err
	}
	far, err := l.openTap("line-switch")
	if err != nil {
		return errors.Join(err, near.Close())
	}
	var carriers errgroup.Group
	carriers.Go(func() error { return line.carry(near, far) })
	carriers.Go(func() error { return line.carry(far, near) })
	rewire := func(steps string) error {
		return inNetns(ctx, l.lan(), fmt.Sprintf(steps, port(host)), "ip", "-batch", "-")
	}
	if err = rewire(spliceLine); err == nil {
		err = errors.Join(during(), rewire("link set %s master switch\nlink del line\n"))
	}
	return errors.Join(err, near.Close(), far.Close(), carriers.Wait())
}

// carry passes frames on until from is closed.
func (line Line) carry(from, to *os.File) error {
	for buffer := make([]byte, 1<<16); ; {
		n, err := from.Read(buffer)
		if errors.Is(err, os.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		if frame := bytes.Clone(buffer[:n]); rand.Float64() >= line.Loss {
			time.AfterFunc(rand.N(2*line.Jitter), func() { to.Write(frame) }) // it fails while the line is unplugged
		}
	}
}

// openTap makes a TAP device beside the switch, which lasts until it is closed.
func (l *Lab) openTap(name string) (tap *os.File, err error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	err = l.inNetwork("lan", func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
			return errors.Join(err, unix.Close(fd))
		}
		tap = os.NewFile(uintptr(fd), name)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("make the TAP device %s: %w", name, err)
	}
	return tap, nil
}
