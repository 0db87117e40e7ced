package journalfs

import (
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// recent keeps the descriptors of the last few requests, since the next request usually names the same file or its directory.
// A request takes its descriptor out, so no descriptor is closed while it is in use.
type recent struct {
	mu     sync.Mutex
	idle   []opened // the oldest first
	closed bool
}

type opened struct {
	node      uint64
	flags, fd int
}

// take returns a descriptor of a node that was opened with some flags. Any descriptor serves for O_PATH.
func (r *recent) take(node uint64, flags int) (_ opened, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, o := range r.idle {
		if o.node == node && (o.flags == flags || flags == unix.O_PATH) {
			r.idle = slices.Delete(r.idle, i, i+1)
			return o, true
		}
	}
	return opened{}, false
}

// put takes over a descriptor.
func (r *recent) put(o opened) {
	const most = 4
	r.mu.Lock()
	r.idle = append(r.idle, o)
	evicts, oldest := len(r.idle) > most || r.closed, r.idle[0]
	if evicts {
		r.idle = slices.Delete(r.idle, 0, 1)
	}
	r.mu.Unlock()
	if evicts {
		unix.Close(oldest.fd) // a local file system reports errors of writes at fsync
	}
}

// forget closes the descriptors of a node, which frees the space of a deleted file.
func (r *recent) forget(node uint64) {
	for o, found := r.take(node, unix.O_PATH); found; o, found = r.take(node, unix.O_PATH) {
		unix.Close(o.fd)
	}
}

// close closes all descriptors, now and in future.
func (r *recent) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.idle {
		unix.Close(o.fd)
	}
	r.idle, r.closed = nil, true
}
