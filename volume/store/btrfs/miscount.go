package btrfs

import (
	"encoding/binary"
	"errors"
	"os"
)

// A snapshot that is made during a count has its top block counted twice as its own. When it is deleted the kernel finds
// that remainder, and loses count. With a copy every few seconds, no long count would ever last. A snapshot of such
// a snapshot sets the figure right, so it is marked until its deletion.

// mark is a limit on what a subvolume has for itself. It is never reached, and outlasts renames and reboots.
const mark = 1 << 62

// isMarked is whether the subvolume with that ID was made during a count.
func isMarked(f *os.File, id uint64) (is bool, err error) {
	err = searchQuotas(f, groupLimit, func(group uint64, data []byte) {
		flags, own := binary.LittleEndian.Uint64(data), binary.LittleEndian.Uint64(data[16:])
		is = is || group == id && flags&limitOwn != 0 && own == mark
	})
	return is, err
}

// setMark marks a new snapshot, or takes away the mark that it has from its source.
func setMark(path string, want bool) error {
	info, err := subvolume(path)
	if err != nil {
		return err
	}
	return at(path, func(f *os.File) error {
		if is, err := isMarked(f, info.id); err != nil || is == want {
			return err
		}
		args := limitArgs{id: info.id, flags: limitOwn, own: noLimit}
		if want {
			args.own = mark
		}
		return unlessOff(ioctl(f, ioGroupLimit, &args))
	})
}

// correctCount is called before the subvolume at a path, with that ID, is deleted.
func correctCount(path string, id uint64) error {
	return at(path, func(f *os.File) error {
		marked, err := isMarked(f, id)
		busy, unknown := counting(f)
		if err := errors.Join(err, unknown); err != nil || !marked || busy {
			return err
		}
		twin := path + ".twin" + half
		if err := named(twin, ioSnapCreate, volArgs{fd: int64(f.Fd()), flags: readOnly}); err != nil {
			return err
		}
		return named(twin, ioSnapDestroy, volArgs{})
	})
}
