package btrfs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	// smallChunk is the least that the kernel can be told. Room is reserved and given back in whole chunks.
	smallChunk = 256 << 20
	// Data has largeChunk in a pool that has manyChunks small ones, because a mount seeks for each.
	largeChunk, manyChunks = 1 << 30, 512
)

// chunks are the parts of an image that btrfs has taken for data or metadata. They may be empty.
type chunks struct {
	bytes int64  // of all
	end   int64  // of the last one, in the image
	last  uint64 // its logical address
}

func chunksOf(top *os.File) (c chunks, err error) {
	const address, length = 16, 24 // in struct btrfs_dev_extent
	err = search(top, deviceTree, 1, deviceExtent, func(start uint64, item []byte) {
		bytes := int64(binary.LittleEndian.Uint64(item[length:]))
		c = chunks{c.bytes + bytes, int64(start) + bytes, binary.LittleEndian.Uint64(item[address:])}
	})
	return c, err
}

// chunkLengths has the bytes of each chunk by its logical address.
func chunkLengths(top *os.File) (map[uint64]uint64, error) {
	const address, length = 16, 24 // in struct btrfs_dev_extent
	lengths := map[uint64]uint64{}
	return lengths, search(top, deviceTree, 1, deviceExtent, func(_ uint64, item []byte) {
		lengths[binary.LittleEndian.Uint64(item[address:])] = binary.LittleEndian.Uint64(item[length:])
	})
}

// emptiest returns the logical addresses of up to n chunks of data, those with the most free bytes first.
func emptiest(top *os.File, n int) (addresses []uint64, _ error) {
	const used, flags, data = 0, 16, 1 // in struct btrfs_block_group_item
	lengths, err := chunkLengths(top)
	free := map[uint64]uint64{}
	for at, size := range lengths {
		note := func(_ uint64, item []byte) {
			if has := binary.LittleEndian.Uint64(item[used:]); binary.LittleEndian.Uint64(item[flags:])&data != 0 && has < size {
				free[at] = size - has
			}
		}
		unread := search(top, blockGroupTree, at, blockGroup, note)
		if errors.Is(unread, unix.ENOENT) { // only newer file systems have that tree
			unread = search(top, extentTree, at, blockGroup, note)
		}
		err = cmp.Or(err, unread)
	}
	addresses = slices.SortedFunc(maps.Keys(free), func(a, b uint64) int { return cmp.Compare(free[b], free[a]) })
	return addresses[:min(n, len(addresses))], err
}

// dataChunk is how large the next one is to be, if the last one ends there.
func dataChunk(end int64) int64 {
	if end < manyChunks*smallChunk {
		return smallChunk
	}
	return largeChunk
}

// chunkSizeFile lasts as long as the mount, and is missing before Linux 6.0.
func chunkSizeFile(sysfs, kind string) string {
	return filepath.Join(sysfs, "allocation", kind, "chunk_size")
}

// canBeElastic is whether the size of a pool's next chunks can be known, so that room for them can be reserved.
func canBeElastic(top string) bool {
	dir, err := sysfs(top)
	return err == nil && unix.Access(chunkSizeFile(dir, "data"), unix.W_OK) == nil
}

func setChunkSizes(sysfs string, l layout) error {
	if l.size <= 10*smallChunk { // a chunk has a tenth at most, and the kernel refuses more
		return nil
	}
	return errors.Join(
		os.WriteFile(chunkSizeFile(sysfs, "data"), strconv.AppendInt(nil, dataChunk(l.end), 10), 0),
		os.WriteFile(chunkSizeFile(sysfs, "metadata"), strconv.AppendInt(nil, smallChunk, 10), 0))
}

// relocate moves what is in the chunk at a logical address into others, and deletes it. The error is [errBusy] if
// a resize or another balance has kept it from beginning.
func relocate(ctx context.Context, top *os.File, address uint64) error {
	const allKinds, byAddress, cancel = 7, 1 << 4, 2
	type filter struct { // struct btrfs_balance_args
		_                  [5]uint64
		from, to, _, flags uint64
		_                  [8]uint64
	}
	only := filter{from: address, to: address + 1, flags: byAddress}
	args := struct {
		flags, _      uint64
		filters       [3]filter
		_, considered uint64
		_             [73]uint64
	}{flags: allKinds, filters: [3]filter{only, only, only}}
	ended := make(chan error, 1)
	go func() { ended <- ioctl(top, ioBalance, &args) }()
	select {
	case err := <-ended:
		if err == nil && args.considered == 0 {
			return errBusy // for which the kernel has no errno
		}
		return err
	case <-ctx.Done():
		_ = unix.IoctlSetInt(int(top.Fd()), ioBalanceCtl, cancel) // it fails if that has ended, or not begun yet
		return <-ended
	}
}
