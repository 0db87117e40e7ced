package fusedev

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sync"
	"syscall"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// A buffer is large enough for any request, or for the data of any reply.
type buffer [MaxTransfer + 4096]byte

// buffers are shared by all mounts.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Request is a message of the kernel, and collects the reply. Nothing that its methods return may be used after the
// handler has returned, except strings.
type Request struct {
	*fuse.InHeader
	message     []byte
	interrupted chan struct{}
	borrowed    []*buffer

	out  []byte // the fixed part of the reply
	data []byte // the rest of the reply
}

func newRequest(b *buffer, length int) *Request {
	r := &Request{message: b[:length], borrowed: []*buffer{b}}
	r.InHeader = r.In[fuse.InHeader]()
	return r
}

// detach gives a short request its own memory, so that it can wait without a buffer.
func (r *Request) detach() {
	r.message, r.interrupted = bytes.Clone(r.message), make(chan struct{})
	r.InHeader = r.In[fuse.InHeader]()
	r.release()
}

func (r *Request) release() {
	for _, b := range r.borrowed {
		buffers.Put(b)
	}
	r.borrowed = nil
}

// Op returns the request's operation.
func (r *Request) Op() Op { return Op(r.Opcode) }

// Interrupted is closed when the calling thread gets a signal. It is nil for all operations but reads and syncs.
func (r *Request) Interrupted() <-chan struct{} { return r.interrupted }

// In returns the fixed part of the request. T is the operation's type in go-fuse, which begins with the header.
func (r *Request) In[T any]() *T {
	return (*T)(unsafe.Pointer(&r.message[:unsafe.Sizeof(*new(T))][0]))
}

// Data returns the bytes after the fixed part T.
func (r *Request) Data[T any]() []byte { return r.message[unsafe.Sizeof(*new(T)):] }

// Name returns the name after the fixed part T, and the bytes after that name.
func (r *Request) Name[T any]() (name string, rest []byte) { return cutName(r.Data[T]()) }

// Names returns the two names after the fixed part T.
func (r *Request) Names[T any]() (first, second string) {
	first, rest := r.Name[T]()
	second, _ = cutName(rest)
	return first, second
}

func cutName(data []byte) (name string, rest []byte) {
	data, rest, _ = bytes.Cut(data, []byte{0})
	return string(data), rest
}

// forgotten yields the nodes of BATCH_FORGET, each with its number of lookups.
func (r *Request) forgotten(yield func(node, lookups uint64) bool) {
	list := r.Data[fuse.InHeader]()[8:] // after their count
	for len(list) >= 16 && yield(binary.NativeEndian.Uint64(list), binary.NativeEndian.Uint64(list[8:])) {
		list = list[16:]
	}
}

// Out returns the fixed part of the reply, zeroed. T is the operation's type in go-fuse.
func (r *Request) Out[T any]() *T {
	out := new(T)
	r.out = bytesOf(out)
	return out
}

// Buffer returns memory for the data of the reply. size is at most [MaxTransfer].
func (r *Request) Buffer(size uint32) []byte {
	b := buffers.Get().(*buffer)
	r.borrowed = append(r.borrowed, b)
	return b[:size:size]
}

// Reply sets the data of the reply.
func (r *Request) Reply(data []byte) { r.data = data }

// encode returns the parts of the reply. The reply to a request that has failed has only the error.
func (r *Request) encode(failure error) [][]byte {
	header := &fuse.OutHeader{Unique: r.Unique}
	if failure != nil {
		errno, known := errors.AsType[syscall.Errno](failure)
		if !known {
			errno = syscall.EIO
		}
		header.Status, r.out, r.data = -int32(errno), nil, nil
	}
	header.Length = uint32(int(unsafe.Sizeof(*header)) + len(r.out) + len(r.data))
	return [][]byte{bytesOf(header), r.out, r.data}
}

func bytesOf[T any](v *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }
