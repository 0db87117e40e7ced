package journalfs

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// Serve makes this process the gate of a peer's synchronous volumes, which it mounts in a directory. The daemon connects
// to a socket that listens. It returns when it has no volume and no connection left, and the process has to exit then.
func Serve(socket *os.File, dir string) error {
	signal.Ignore(unix.SIGPIPE, unix.SIGHUP)
	unix.Umask(0)
	listener, err := net.FileListener(socket)
	if err := errors.Join(err, socket.Close()); err != nil {
		return fmt.Errorf("listen for the daemon: %w", err)
	}
	descriptors, err := newDescriptors()
	if err != nil {
		return fmt.Errorf("read the limit of open files: %w", err)
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	// Otherwise a thread that needs memory may evict a file of its own mount, and wait for its own reply.
	if _, _, errno := syscall.AllThreadsSyscall6(unix.SYS_PRCTL, unix.PR_SET_IO_FLUSHER, 1, 0, 0, 0, 0); errno != 0 {
		log.Info("the journal process is not marked as an I/O flusher, which needs CAP_SYS_RESOURCE", "err", errno)
	}
	idle := make(chan struct{})
	g := gate.New(dir, mounter(descriptors, log), sync.OnceFunc(func() { close(idle) }))
	go func() {
		for {
			if conn, err := listener.Accept(); err == nil {
				go g.Serve(conn)
			} else { // to exit would break the open files of all programs
				log.Warn("the daemon cannot be answered", "err", err)
				time.Sleep(time.Second)
			}
		}
	}()
	<-idle
	return nil
}
