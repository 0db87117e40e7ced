package btrfs

import (
	"encoding/binary"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Each subvolume has a quota group of its own, with its ID. What is limited is how much the
// subvolume refers to, so what only snapshots still have does not count.

const (
	enableQuota  = 1
	disableQuota = 2
	quotaOn      = 1 << 0 // of the status
	inconsistent = 1 << 2
	limitRefers  = 1 << 0 // of a group's limits
	limitOwn     = 1 << 1
	limitNote    = 1 << 2 // rsv_rfer, which the kernel stores and does not use
	limitSize    = 1 << 3 // rsv_excl, likewise
	noLimit      = ^uint64(0)
)

type quotaArgs struct{ command, _ uint64 }

// searchQuotas is [search] in the tree of quotas, which is missing while they are off.
func searchQuotas(f *os.File, kind uint32, each func(group uint64, data []byte)) error {
	if err := search(f, quotaTree, 0, kind, each); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

func hasQuotas(f *os.File) (on bool, err error) {
	err = searchQuotas(f, groupStatus, func(_ uint64, data []byte) {
		on = binary.LittleEndian.Uint64(data[16:])&quotaOn != 0
	})
	return on, err
}

// unlessOff is the error of a request that is needless without quota groups.
func unlessOff(err error) error {
	if errors.Is(err, unix.ENOTCONN) {
		return nil
	}
	return err
}

// startQuota makes the kernel count, and count again if it says that it is wrong. Idempotent.
func startQuota(f *os.File) error {
	if err := ioctl(f, ioQuotaCtl, &quotaArgs{command: enableQuota}); err != nil {
		return err
	}
	_, err := recount(f)
	return err
}

// recount makes the kernel begin to count again if it has lost count. lost: it is counting now.
func recount(f *os.File) (lost bool, err error) {
	if busy, err := counting(f); err != nil || busy {
		return busy, err
	}
	if lost, err = lostCount(f); err == nil && lost {
		err = rescan(f)
	}
	return lost, err
}

// lostCount is whether the kernel said at the last commit that its count is wrong.
func lostCount(f *os.File) (lost bool, err error) {
	err = searchQuotas(f, groupStatus, func(_ uint64, data []byte) {
		lost = binary.LittleEndian.Uint64(data[16:])&inconsistent != 0
	})
	return lost, err
}

// rescan makes the kernel begin to count again, unless it is counting.
func rescan(f *os.File) error {
	if err := ioctl(f, ioRescan, new([8]uint64)); !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	return nil
}

// counting is whether the kernel counts again now.
func counting(f *os.File) (bool, error) {
	var status struct{ flags, _, _, _, _, _, _, _ uint64 }
	err := ioctl(f, ioRescanStatus, &status)
	return status.flags != 0, err
}

// limit is how many bytes may be in a subvolume; 0: any number. It ends a share.
func limit(f *os.File, id uint64, size int64) error {
	args := limitArgs{id: id, flags: limitRefers | limitNote | limitSize, refers: noLimit, note: noLimit, size: noLimit}
	if size <= 0 {
		return unlessOff(ioctl(f, ioGroupLimit, &args))
	}
	args.refers = uint64(size)
	return ioctl(f, ioGroupLimit, &args)
}

// limitArgs sets those of a group's limits that the flags name.
type limitArgs struct{ id, flags, refers, own, note, size uint64 }

// unlimit takes away a subvolume's limit. It writes nothing if there is none.
func unlimit(path string) error {
	info, err := subvolume(path)
	if err != nil {
		return err
	}
	return at(path, func(f *os.File) error {
		size, err := limitOf(f, info.id)
		if err != nil || size == 0 {
			return err
		}
		return limit(f, info.id, 0)
	})
}

// limitOf is what limit has set.
func limitOf(f *os.File, id uint64) (size int64, err error) {
	sizes, err := limits(f)
	return sizes[id], err
}

// limits are those of all subvolumes that have one, by their IDs.
func limits(f *os.File) (map[uint64]int64, error) {
	sizes := map[uint64]int64{}
	return sizes, searchQuotas(f, groupLimit, func(group uint64, data []byte) {
		if flags := binary.LittleEndian.Uint64(data); flags&limitRefers != 0 {
			sizes[group] = int64(binary.LittleEndian.Uint64(data[8:]))
		}
	})
}

// groups is how many bytes each group refers to, by its ID.
func groups(f *os.File) (map[uint64]int64, error) {
	counts := map[uint64]int64{}
	return counts, searchQuotas(f, groupInfo, func(id uint64, data []byte) {
		counts[id] = int64(binary.LittleEndian.Uint64(data[8:]))
	})
}

// dropGroups deletes the groups of subvolumes that are no more: older kernels keep them for ever.
func dropGroups(f *os.File) error {
	all, err := groups(f)
	if err != nil {
		return err
	}
	var errs []error
	for id := range all {
		there := id < firstInode || id>>48 != 0 // the top of the file system, or a group that somebody else has made
		err := search(f, rootTree, id, rootItem, func(uint64, []byte) { there = true })
		if err == nil && !there {
			err = unlessOff(ioctl(f, ioGroupCreate, &struct{ create, id uint64 }{id: id}))
		}
		if err != nil && !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.ENOENT) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
