package beneath

import "golang.org/x/sys/unix"

// Allocated is how many bytes the blocks of all inodes below a directory have. It looks at every file, as du does.
func Allocated(dir string) (bytes int64, err error) {
	d, err := Open(dir)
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
