package fence

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Dir is where the peer of a data directory and its guard meet.
func Dir(dataDir string) string { return dirIn("/run", "/dev/shm", dataDir) }

// dirIn is below run, or below memory if run is on a disk, as in many containers: the lease is written there every 2 s.
func dirIn(run, memory, dataDir string) string {
	sum := sha256.Sum256([]byte(dataDir))
	name := "rookery-fence-" + hex.EncodeToString(sum[:4])
	inMemory := func(dir string) bool {
		var fs unix.Statfs_t
		return unix.Statfs(dir, &fs) == nil && fs.Type == unix.TMPFS_MAGIC
	}
	if inMemory(run) || !inMemory(memory) {
		return filepath.Join(run, name)
	}
	// Any user may write to memory, so the directory has to be ours.
	dir := filepath.Join(memory, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		var there unix.Stat_t
		if unix.Lstat(dir, &there) != nil || there.Mode != unix.S_IFDIR|0o700 || int(there.Uid) != os.Geteuid() {
			return filepath.Join(run, name)
		}
	}
	return dir
}
