package beneath

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Range is a part of a file.
type Range struct{ Begin, End int64 }

// extent is what the kernel says of consecutive blocks of a file, from linux/fiemap.h.
type extent struct {
	logical, physical, length uint64
	_                         [2]uint64
	flags                     uint32
	_                         [3]uint32
}

const (
	ioFiemap   = 0xc020660b
	lastExtent = 1      // of the file
	isShared   = 0x2000 // with other files. All other flags say that the place on the disk is not to be relied on
)

// extents are those of a file that have just these flags; none if the file system does not say.
func extents(f *os.File, flags uint32) (all []extent) {
	var args struct {
		start, length           uint64
		flags, mapped, count, _ uint32
		found                   [256]extent
	}
	for {
		args.length, args.mapped, args.count = ^uint64(0)-args.start, 0, uint32(len(args.found))
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioFiemap, uintptr(unsafe.Pointer(&args)))
		if errno != 0 || args.mapped == 0 {
			return all
		}
		for _, e := range args.found[:args.mapped] {
			if e.flags&^lastExtent == flags {
				all = append(all, e)
			}
			if args.start = e.logical + e.length; e.flags&lastExtent != 0 {
				return all
			}
		}
	}
}

// Shared are the parts, in order, for which two files have the same blocks on the disk: there they are equal.
func Shared(a, b *os.File) (all []Range) {
	in, other := extents(a, isShared), extents(b, isShared)
	for len(in) > 0 && len(other) > 0 {
		x, y := in[0], other[0]
		begin, end := max(x.logical, y.logical), min(x.logical+x.length, y.logical+y.length)
		if begin < end && x.physical-x.logical == y.physical-y.logical {
			all = append(all, Range{int64(begin), int64(end)})
		}
		if x.logical+x.length == end || x.logical+x.length < y.logical+y.length {
			in = in[1:]
		} else {
			other = other[1:]
		}
	}
	return all
}

// Placed are the parts, in order, that a file alone has in a range of the disk; on btrfs, of its logical addresses.
func Placed(f *os.File, disk Range) (all []Range) {
	for _, e := range extents(f, 0) {
		if begin, end := max(int64(e.physical), disk.Begin), min(int64(e.physical+e.length), disk.End); begin < end {
			shift := int64(e.logical - e.physical)
			all = append(all, Range{begin + shift, end + shift})
		}
	}
	return all
}
