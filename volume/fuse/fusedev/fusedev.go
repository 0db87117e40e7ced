// Package fusedev mounts a FUSE file system and passes the kernel's requests to a handler.
//
// It uses the message types of go-fuse, but not its server. That server does not pass on TMPFILE and SYNCFS, and keeps
// several threads and buffers for each mount. Here an idle mount has one thread and no buffer.
package fusedev

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// MaxTransfer is the most bytes that one READ or WRITE carries.
const MaxTransfer = 256 << 10

// CapSyncfs asks the kernel to pass on syncfs(2). Linux offers it since 7.4.
const CapSyncfs = 1 << 44

// Config describes a mount. Every user has access to it, as far as the permission bits allow.
type Config struct {
	Type  string  // the mount's type is "fuse." followed by Type
	Flags uintptr // of mount(2)
	// Capabilities are the fuse.CAP_ flags to accept, if the kernel offers them.
	Capabilities uint64
	// Handle answers a request. It may be called concurrently. An error that wraps no errno becomes EIO.
	// ENOSYS makes the kernel stop sending most operations.
	Handle func(*Request) error
	// Forget releases lookups of a node.
	Forget func(node, lookups uint64)
	Log    *slog.Logger
}

// Server serves one mount.
type Server struct {
	cfg      Config
	device   int
	ended    chan struct{}
	running  sync.WaitGroup // the readers, and the requests that have their own goroutine
	watchdog watchdog
	waiting  sync.Map // the interrupt channels of requests that have their own goroutine, by their ID
}

// Mount mounts a file system on a directory, whose path also becomes the mount's source. It needs CAP_SYS_ADMIN.
// The caller's process must not use the mount: a thread that waits for its own server may deadlock.
func Mount(dir string, cfg Config) (*Server, error) {
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/fuse: %w", err)
	}
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d,max_read=%d,default_permissions,allow_other",
		device, unix.S_IFDIR, unix.Geteuid(), unix.Getegid(), MaxTransfer)
	if err := unix.Mount(dir, dir, "fuse."+cfg.Type, cfg.Flags, options); err != nil {
		return nil, errors.Join(fmt.Errorf("mount %s: %w", dir, err), unix.Close(device))
	}
	return serve(device, cfg), nil
}

// serve takes over a descriptor that does not block.
func serve(device int, cfg Config) *Server {
	s := &Server{cfg: cfg, device: device, ended: make(chan struct{})}
	s.watchdog.replace = func() { s.running.Go(s.read) }
	s.running.Go(s.read)
	return s
}

// Ended is closed when the connection has ended: the last mount is gone, or it was aborted.
func (s *Server) Ended() <-chan struct{} { return s.ended }

// Close waits until the connection has ended and all handlers have returned.
func (s *Server) Close() error {
	s.running.Wait()
	return unix.Close(s.device)
}

// read answers requests until the connection ends, or until the watchdog has started another reader. Most requests take
// microseconds, so passing them to another thread would cost more than the work.
func (s *Server) read() {
	for {
		r, err := s.next()
		if err != nil {
			if err != unix.ENODEV {
				s.cfg.Log.Warn("cannot read from the FUSE device", "err", err)
			}
			close(s.ended)
			return
		}
		if r.Op().waits() {
			s.answerConcurrently(r)
			continue
		}
		turn := s.watchdog.begin()
		s.answer(r)
		if replaced := s.watchdog.end(turn); replaced {
			return
		}
	}
}

// next waits for a request. It has no buffer while it waits.
func (s *Server) next() (*Request, error) {
	for {
		buffer := buffers.Get().(*buffer)
		n, err := unix.Read(s.device, buffer[:])
		if err == nil {
			return newRequest(buffer, n), nil
		}
		buffers.Put(buffer)
		if err == unix.EAGAIN {
			_, err = unix.Poll([]unix.PollFd{{Fd: int32(s.device), Events: unix.POLLIN}}, -1)
		}
		if err != nil && err != unix.EINTR && err != unix.ENOENT { // ENOENT: the kernel has withdrawn the request
			return nil, err
		}
	}
}

func (s *Server) answerConcurrently(r *Request) {
	r.detach()
	s.waiting.Store(r.Unique, r.interrupted)
	s.running.Go(func() {
		defer s.waiting.Delete(r.Unique)
		s.answer(r)
	})
}

func (s *Server) answer(r *Request) {
	defer r.release()
	switch r.Op() {
	case opInit:
		s.negotiate(r)
		s.reply(r, nil)
	case opForget:
		s.cfg.Forget(r.NodeId, r.In[fuse.ForgetIn]().Nlookup)
	case opBatchForget:
		for node, lookups := range r.forgotten {
			s.cfg.Forget(node, lookups)
		}
	case opInterrupt:
		if interrupted, waits := s.waiting.LoadAndDelete(r.In[fuse.InterruptIn]().Unique); waits {
			close(interrupted.(chan struct{}))
		}
	default:
		s.reply(r, s.cfg.Handle(r))
	}
}

func (s *Server) reply(r *Request, failure error) {
	// ENOENT and ENODEV mean that the kernel no longer waits for the reply.
	if _, err := unix.Writev(s.device, r.encode(failure)); err != nil && err != unix.ENOENT && err != unix.ENODEV {
		s.cfg.Log.Warn("the kernel has refused a FUSE reply", "operation", r.Opcode, "err", err)
	}
}

// negotiate answers INIT. Linux before 5.17 sends no Flags2.
func (s *Server) negotiate(r *Request) {
	const major, minor = 7, 28 // the version whose message layouts go-fuse has
	in := r.In[fuse.InitIn]()
	offered := uint64(in.Flags)
	if offered&fuse.CAP_INIT_EXT != 0 {
		offered = in.Flags64()
	}
	flags := offered & (s.cfg.Capabilities | fuse.CAP_INIT_EXT | fuse.CAP_BIG_WRITES | fuse.CAP_MAX_PAGES)
	*r.Out[fuse.InitOut]() = fuse.InitOut{
		Major: major, Minor: minor, Flags: uint32(flags), Flags2: uint32(flags >> 32),
		MaxReadAhead: in.MaxReadAhead, MaxWrite: MaxTransfer, MaxPages: uint16(MaxTransfer / unix.Getpagesize()),
	}
}
