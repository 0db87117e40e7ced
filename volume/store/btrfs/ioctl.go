package btrfs

import (
	"context"
	"encoding/binary"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The kernel's requests, from linux/btrfs.h. The numbers are those of amd64 and arm64.
const (
	ioResize     = 0x50009403
	ioTreeSearch = 0xd0009411

	ioSync         = 0x9408
	ioStartCommit  = 0x80089418
	ioSnapCreate   = 0x50009417
	ioSubvolCreate = 0x50009418
	ioSetFlags     = 0x4008941a
	ioWaitCommit   = 0x40089416
	ioBalance      = 0xc4009420
	ioBalanceCtl   = 0x40049421
	ioScrub        = 0xc400941b
	ioScrubCancel  = 0x941c
	ioDevInfo      = 0xd000941e
	ioFSInfo       = 0x8400941f
	ioSend         = 0x40489426
	ioQuotaCtl     = 0xc0109428
	ioGroupCreate  = 0x4010942a
	ioGroupLimit   = 0x8030942b
	ioRescan       = 0x4040942c
	ioRescanStatus = 0x8040942d
	ioSubvolInfo   = 0x81f8943c
	ioSnapDestroy  = 0x5000943f
)

// ioctl asks the file system that f is on. arg is the struct that the request takes.
func ioctl[T any](f *os.File, request uint, arg *T) error {
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), uintptr(request), uintptr(unsafe.Pointer(arg)))
		switch errno {
		case 0:
			return nil
		case unix.EINTR:
		default:
			return errno
		}
	}
}

// at has a file or directory open for one request.
func at(path string, do func(*os.File) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return do(f)
}

// Trees, and the types of items in them.
const (
	ownTree        = 0 // of the subvolume that is asked
	rootTree       = 1
	extentTree     = 2
	deviceTree     = 4
	quotaTree      = 8
	blockGroupTree = 11

	inodeItem    = 1
	inodeRef     = 12
	orphanItem   = 48
	fileExtent   = 108
	rootItem     = 132
	rootRef      = 156
	blockGroup   = 192
	deviceExtent = 204
	groupStatus  = 240
	groupInfo    = 242
	groupLimit   = 244
)

type searchArgs struct {
	tree                                                                       uint64
	minObject, maxObject, minOffset, maxOffset, minTransaction, maxTransaction uint64
	minKind, maxKind, items, _                                                 uint32
	_                                                                          [4]uint64
	found                                                                      [4096 - 104]byte
}

// search calls each for the items of a kind whose object is the given one, in the order of their offsets.
func search(f *os.File, tree, object uint64, kind uint32, each func(offset uint64, data []byte)) error {
	first, last := key{object, kind, 0}, key{object, kind, ^uint64(0)}
	return searchRange(context.Background(), f, tree, first, last, func(k key, data []byte) { each(k.offset, data) })
}

// key is that of an item. A tree is sorted by its fields, in this order.
type key struct {
	object uint64
	kind   uint32
	offset uint64
}

// searchRange calls each for the items from one key to another. One of nearly 4 KiB or more comes without its data.
func searchRange(ctx context.Context, f *os.File, tree uint64, from, to key, each func(k key, data []byte)) error {
	return searchSince(ctx, f, tree, 0, from, to, each)
}

// searchSince is searchRange without the blocks that were last written before a transaction.
func searchSince(ctx context.Context, f *os.File, tree, since uint64, from, to key, each func(k key, data []byte)) error {
	const header = 32
	for args := new(searchArgs); ctx.Err() == nil; {
		*args = searchArgs{tree: tree, minObject: from.object, minKind: from.kind, minOffset: from.offset, minTransaction: since,
			maxObject: to.object, maxKind: to.kind, maxOffset: to.offset, maxTransaction: ^uint64(0), items: ^uint32(0)}
		if err := ioctl(f, ioTreeSearch, args); err != nil {
			return err
		}
		rest, order := args.found[:], binary.NativeEndian
		for range args.items {
			size := order.Uint32(rest[28:])
			from = key{order.Uint64(rest[8:]), order.Uint32(rest[24:]), order.Uint64(rest[16:])}
			each(from, rest[header:header+size])
			rest = rest[header+size:]
		}
		if args.items == 0 || from == to {
			return nil
		}
		if from.offset++; from.offset == 0 {
			from.kind++
		}
	}
	return ctx.Err()
}
