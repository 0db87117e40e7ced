package btrfs

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/stream"
)

// errKernel is that the kernel has given up a stream by itself.
var errKernel = errors.New("btrfs cannot send it")

type sendArgs struct {
	to                  int64
	_, _, parent, flags uint64
	_                   [4]uint64
}

// noFileData is a flag of sendArgs: the stream says where files have changed, and their data is not read.
const noFileData = 1

// sendByKernel calls do with the kernel's stream of a snapshot, to which NOCOW is added. An empty base: there is none.
func sendByKernel(ctx context.Context, snapshot, base string, do func(io.Reader) error) error {
	parent, err := idOf(base)
	if err != nil {
		return err
	}
	dir, err := beneath.Open(snapshot)
	if err != nil {
		return err
	}
	defer dir.Close()
	return at(snapshot, func(f *os.File) error {
		noCOW := func(inode uint64) (is, was bool, err error) {
			if is, err = hasNoCOW(f, ownTree, inode); err == nil && !is && parent != 0 {
				was, err = hasNoCOW(f, parent, inode)
			}
			return is, was, err
		}
		return kernelStream(ctx, f, sendArgs{parent: parent}, func(r io.Reader) error {
			return do(stream.WithNoCOW(bufio.NewReaderSize(r, 64<<10), dir, noCOW))
		})
	})
}

// tryKernel has the kernel make a stream without data, for nobody.
func tryKernel(ctx context.Context, snapshot, base string) error {
	parent, err := idOf(base)
	if err != nil {
		return err
	}
	return at(snapshot, func(f *os.File) error {
		return kernelStream(ctx, f, sendArgs{parent: parent, flags: noFileData}, func(r io.Reader) error {
			_, err := io.Copy(io.Discard, r)
			return err
		})
	})
}

// idOf is the ID of a subvolume; 0 for an empty path.
func idOf(path string) (uint64, error) {
	if path == "" {
		return 0, nil
	}
	info, err := subvolume(path)
	return info.id, err
}

// hasNoCOW is whether a subvolume has an inode with the attribute NOCOW.
func hasNoCOW(f *os.File, subvolume, inode uint64) (set bool, err error) {
	const flags, noDataCOW = 64, 1 << 1 // in struct btrfs_inode_item
	err = search(f, subvolume, inode, inodeItem, func(_ uint64, item []byte) {
		set = binary.LittleEndian.Uint64(item[flags:])&noDataCOW != 0
	})
	return set, err
}

// kernelStream calls do with the kernel's stream. The kernel writes to a pipe only.
func kernelStream(ctx context.Context, snapshot *os.File, args sendArgs, do func(io.Reader) error) error {
	out, in, err := os.Pipe()
	if err != nil {
		return err
	}
	defer out.Close()
	defer context.AfterFunc(ctx, func() { out.Close() })()
	sent := make(chan error, 1)
	go func() {
		args.to = int64(in.Fd())
		sent <- errors.Join(sendUninterrupted(snapshot, &args), in.Close())
	}()
	err = do(out)
	out.Close() // the kernel stops if it still writes
	switch fromKernel := <-sent; {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(fromKernel, unix.EPIPE) && err != nil, fromKernel == nil:
		return err
	default:
		return fmt.Errorf("%w: %w", errKernel, fromKernel)
	}
}

// sendUninterrupted needs a goroutine of its own. A signal would cut the stream off in the middle, or begin it again
// there, and the runtime sends itself some. So this thread takes none. It is not unlocked, and ends with the goroutine.
func sendUninterrupted(snapshot *os.File, args *sendArgs) error {
	runtime.LockOSThread()
	var all unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &all, nil); err != nil {
		return err
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, snapshot.Fd(), ioSend, uintptr(unsafe.Pointer(args))); errno != 0 {
		return errno
	}
	return nil
}
