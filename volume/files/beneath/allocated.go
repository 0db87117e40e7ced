package beneath

import (
	"errors"
	"math"

	"golang.org/x/sys/unix"
)

// Allocated is how many bytes the blocks of all inodes below a directory have. It looks at every file, as du does.
func Allocated(dir string) (bytes int64, err error) { return AllocatedByFew(dir, math.MaxInt32) }

// ErrMany says that a directory has more files than were to be looked at.
var ErrMany = errors.New("it has too many files")

// AllocatedByFew is [Allocated] for at most so many files. With [ErrMany], bytes is of those that it has looked at.
func AllocatedByFew(dir string, most int64) (bytes int64, err error) {
	const entry = 512 // bytes that a name adds to the size of its directory, at most
	d, err := Open(dir)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	counted := map[uint64]bool{} // inodes with several names
	err = d.Walk("", func(_ string, _ int, stat *unix.Stat_t) error {
		if most--; most < 0 || stat.Mode&unix.S_IFMT == unix.S_IFDIR && stat.Size/entry > most {
			return ErrMany
		}
		if !counted[stat.Ino] {
			bytes += stat.Blocks * 512
		}
		if stat.Nlink > 1 {
			counted[stat.Ino] = true
		}
		return nil
	})
	return bytes, err
}
