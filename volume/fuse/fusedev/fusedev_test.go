package fusedev

import (
	"log/slog"
	"os"
	"testing"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// kernel plays the kernel at one end of a socket pair.
type kernel struct {
	*testing.T
	device *os.File
}

func newKernel(t *testing.T, cfg Config) kernel {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	k := kernel{t, os.NewFile(uintptr(pair[0]), "device")}
	cfg.Log = slog.New(slog.DiscardHandler)
	s := serve(pair[1], cfg)
	t.Cleanup(func() {
		if _, err := unix.Write(pair[1], []byte{0}); err != nil { // a socket that is closed with unread data fails its peer's read
			t.Error(err)
		}
		k.device.Close()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return k
}

func (k kernel) send[T any](message *T) {
	if _, err := k.device.Write(bytesOf(message)); err != nil {
		k.Fatal(err)
	}
}

func (k kernel) receive[T any]() (fuse.OutHeader, T) {
	var reply struct {
		header fuse.OutHeader
		body   T
	}
	if err := k.device.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		k.Fatal(err)
	} else if _, err := k.device.Read(unsafe.Slice((*byte)(unsafe.Pointer(&reply)), unsafe.Sizeof(reply))); err != nil {
		k.Fatal(err)
	}
	return reply.header, reply.body
}

func TestOnlyOfferedCapabilitiesAreAccepted(t *testing.T) {
	k := newKernel(t, Config{Capabilities: CapSyncfs | fuse.CAP_POSIX_ACL, Handle: func(*Request) error { return nil }})
	for _, c := range []struct{ offered, want uint64 }{
		{CapSyncfs | fuse.CAP_INIT_EXT | fuse.CAP_ASYNC_DIO, CapSyncfs | fuse.CAP_INIT_EXT},
		{CapSyncfs | fuse.CAP_POSIX_ACL, fuse.CAP_POSIX_ACL}, // without CAP_INIT_EXT the second word is not the kernel's
	} {
		k.send(&fuse.InitIn{InHeader: fuse.InHeader{Opcode: uint32(opInit)}, Flags: uint32(c.offered), Flags2: uint32(c.offered >> 32)})
		if _, out := k.receive[fuse.InitOut](); out.Flags64() != c.want {
			t.Errorf("of %x it accepts %x", c.offered, out.Flags64())
		}
	}
}

func TestASlowRequestHoldsUpNoOther(t *testing.T) {
	disk := make(chan struct{})
	k := newKernel(t, Config{Handle: func(r *Request) error {
		switch r.Op() {
		case Write:
			<-disk
		case Syncfs:
			<-r.Interrupted()
			return unix.EINTR
		}
		return nil
	}})
	for i, op := range []Op{Write, Syncfs, Write, GetAttr} {
		k.send(&fuse.InHeader{Opcode: uint32(op), Unique: uint64(i)})
	}
	if header, _ := k.receive[byte](); header.Unique != 3 {
		t.Errorf("the first reply is %+v", header)
	}
	k.send(&fuse.InterruptIn{InHeader: fuse.InHeader{Opcode: uint32(opInterrupt)}, Unique: 1})
	if header, _ := k.receive[byte](); header.Unique != 1 || header.Status != -int32(unix.EINTR) {
		t.Errorf("the reply after the interrupt is %+v", header)
	}
	close(disk)
	first, _ := k.receive[byte]()
	if second, _ := k.receive[byte](); first.Unique+second.Unique != 2 {
		t.Errorf("the last replies are %+v and %+v", first, second)
	}
}
