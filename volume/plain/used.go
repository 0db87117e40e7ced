package plain

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/beneath"
)

// Used implements volume.Meter. It looks at every file, as du does.
func (s *Store) Used(name string) (bytes int64, err error) {
	path, err := s.Latest(name)
	if err == nil {
		bytes, err = allocated(path)
	}
	if err != nil {
		return 0, fmt.Errorf("measure volume %s: %w", name, err)
	}
	return bytes, nil
}

// allocated is how many bytes the blocks of all inodes below a directory have.
func allocated(dir string) (bytes int64, err error) {
	d, err := beneath.Open(dir)
	if err != nil {
		return 0, err
	}
	defer d.Close()
	counted := map[uint64]bool{} // inodes with several names
	err = d.Walk("", func(_ string, _ int, stat *unix.Stat_t) error {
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
