package gate

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/host/resident"
	"github.com/rundigitalplatform/rookery/volume/journal"
)

// ErrNotRunning is that a machine has no gate, and so no volume is served.
var ErrNotRunning = errors.New("the journal process does not run")

// Process is the gate of this machine, in a process of cmd/mount.
type Process struct {
	Dir     string                 // for its socket and its mounts, below /run
	Program func() (string, error) // the path of cmd/mount
}

// DirIn is [Process.Dir] in the run directory of a peer's mounts.
func DirIn(run string) string { return filepath.Join(run, "journals") }

// Available reports whether the machine has FUSE. Other errors are left for the gate to report when it mounts a volume.
func (Process) Available() bool {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0) // this loads the module
	if err == nil {
		unix.Close(fd)
	}
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && err != unix.ENODEV
}

// Dial connects to the gate. If there is none, it starts one if start is set, and else the error is [ErrNotRunning].
// What a gate that has died has left is unmounted. Calls with start must not overlap with others.
func (p Process) Dial(start bool) (net.Conn, error) {
	socket := filepath.Join(p.Dir, "socket")
	conn, err := net.Dial("unix", socket)
	if !errors.Is(err, unix.ECONNREFUSED) && !errors.Is(err, unix.ENOENT) {
		return conn, err
	}
	left, _ := filepath.Glob(filepath.Join(p.Dir, "*"+infix+"*")) // the pattern is valid
	for _, at := range left {
		if err := Unmount(at); err != nil {
			return nil, err
		}
	}
	if !start {
		return nil, ErrNotRunning
	}
	program, err := p.Program()
	if err == nil {
		err = os.MkdirAll(p.Dir, 0o700)
	}
	if err != nil {
		return nil, err
	}
	return resident.Start(socket, program, "journal", p.Dir)
}

// End ends all mounts but those to keep. If none is left, it waits until the process has ended. No daemon may run.
func (p Process) End(ctx context.Context, keep func(path string) bool) error {
	for {
		conn, err := p.Dial(false)
		if errors.Is(err, ErrNotRunning) { // its socket closes when it exits
			return os.RemoveAll(p.Dir) // it has no mounts
		} else if err == nil {
			var kept bool
			if kept, err = unserveAll(ctx, conn, keep); kept {
				return err
			}
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return errors.Join(err, ctx.Err())
		}
	}
}

func unserveAll(ctx context.Context, conn net.Conn, keep func(path string) bool) (kept bool, _ error) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	in := journal.NewReader(conn)
	reply, err := Request{}.Call(conn, in)
	for name, path := range reply.Mounts {
		if keep(path) {
			kept = true
			continue
		}
		_, failed := Request{Unserve: name}.Call(conn, in)
		err = errors.Join(err, failed)
	}
	return kept, err
}

// Unmount takes a mount of a gate away with its directory, so that nothing can be written in its place.
func Unmount(at string) error {
	if err := unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil && err != unix.EINVAL && err != unix.ENOENT {
		return &fs.PathError{Op: "unmount", Path: at, Err: err}
	}
	if err := unix.Rmdir(at); err != nil && err != unix.ENOENT {
		return &fs.PathError{Op: "remove", Path: at, Err: err}
	}
	return nil
}
