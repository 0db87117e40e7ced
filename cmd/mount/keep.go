package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/seal"
	"github.com/rundigitalplatform/rookery/volume/bindmount"
	"github.com/rundigitalplatform/rookery/volume/fuse/remotefs"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// keeper has the mounts of a machine's live folders. It outlives the daemon that has started it.
type keeper struct {
	log   *slog.Logger
	group remotefs.Group
	busy  chan int // +1 and -1, for each connection and each mount

	watches sync.Map // the latest connection for each [mountwire.Job.Watch]
	revoker bindmount.Revoker

	mu   sync.Mutex
	dirs map[string]*kept
}

// kept is a directory's latest mount. Earlier ones that are still in use share its dialer.
type kept struct {
	dialer
	route  string
	device uint64
}

// keep mounts the jobs that arrive at a listening socket. It returns when it has no mount and no connection left.
func keep(socket *os.File) error {
	signal.Ignore(unix.SIGPIPE, unix.SIGHUP)
	listener, err := net.FileListener(socket)
	if err := errors.Join(err, socket.Close()); err != nil {
		return fmt.Errorf("listen for what to mount: %w", err)
	}
	defer listener.Close()
	k := &keeper{log: slog.New(slog.NewTextHandler(os.Stderr, nil)), busy: make(chan int), dirs: map[string]*kept{}}
	k.revoker.Log = k.log
	go k.accept(listener)
	select {
	case busy := <-k.busy:
		for busy > 0 {
			busy += <-k.busy
		}
	case <-time.After(time.Minute): // the daemon has died before it connected
	}
	return nil
}

func (k *keeper) accept(listener net.Listener) {
	for {
		switch conn, err := listener.Accept(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			k.log.Warn("cannot accept the daemon's connection", "err", err)
			time.Sleep(time.Second)
		default:
			k.hold(func() {
				if err := k.answer(conn); !errors.Is(err, io.EOF) {
					k.log.Warn("the daemon's connection has failed", "err", err)
				}
			})
		}
	}
}

// hold runs work in the background, and keeps the process alive for it.
func (k *keeper) hold(work func()) {
	k.busy <- 1
	go func() {
		work()
		k.busy <- -1
	}()
}

func (k *keeper) answer(conn net.Conn) error {
	defer conn.Close()
	var outdated seal.Point // once the daemon has gone
	var watched string
	defer func() {
		if watched != "" {
			k.watch(watched, conn)
		}
		if outdated.Path == "" {
			return
		}
		if err := outdated.Seal(); err != nil {
			k.log.Warn("a mounted file may be outdated until the daemon starts", "err", err)
		}
	}()
	for in, out := json.NewDecoder(conn), json.NewEncoder(conn); ; {
		var job mountwire.Job
		if err := in.Decode(&job); err != nil {
			return err
		}
		failure := ""
		if job.Seal != nil {
			outdated = *job.Seal
		} else if job.Watch != "" {
			watched = job.Watch
			k.watches.Store(watched, conn)
		} else if err := k.mount(job); err != nil {
			failure = fmt.Sprintf("mount %s on %s: %v", job.Source, job.Dir, err)
		}
		if err := out.Encode(failure); err != nil {
			return err
		}
	}
}

func (k *keeper) mount(job mountwire.Job) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, err := device(job.Dir)
	if err != nil {
		return err
	}
	m := k.dirs[job.Dir]
	mounted := m != nil && m.device == now
	if m == nil || m.route != job.Route {
		if mounted {
			return errors.New("another volume is mounted there: unmount it first")
		}
		m = &kept{route: job.Route}
	}
	if err := m.set(job); err != nil || mounted {
		return err
	}
	if errors.Is(unix.Statfs(job.Dir, new(unix.Statfs_t)), unix.ENOTCONN) {
		if err := unix.Unmount(job.Dir, unix.MNT_DETACH); err != nil {
			return fmt.Errorf("remove the mount of a process that has died: %w", err)
		}
	}
	server, err := k.group.Mount(job, m.dial, k.log.With("volume", job.Source))
	if err != nil {
		return err
	}
	k.hold(server.Wait)
	k.dirs[job.Dir] = m
	m.device, err = device(job.Dir)
	return err
}

// device identifies the file system at a path without asking that.
func device(path string) (uint64, error) {
	var x unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, 0, &x)
	return unix.Mkdev(x.Dev_major, x.Dev_minor), err
}
