package ledger

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// file is replaced as atomically and durably as by [durable.Replace], with fewer writes: it may change with every
// round of replication. The content goes into the blocks of a spare file, and then the two swap names. So the file
// system allocates and frees nothing, and commits its journal once instead of twice. Nobody reads the spare.
type file struct {
	path string
	// settled: the names are on the disk. Else a power cut could make the spare the ledger again, half overwritten.
	settled bool
}

// block is what the length is a multiple of, so that it rarely changes.
const block = 4096

// replace writes JSON, which may end in spaces.
func (f *file) replace(data []byte) error {
	dir, spare := filepath.Dir(f.path), f.path+".spare"
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if !f.settled {
		if err := durable.SyncDir(dir); err != nil {
			return err
		}
	}
	f.settled = false
	if err := overwrite(spare, append(data, bytes.Repeat([]byte(" "), block-len(data)%block)...)); err != nil {
		return err
	}
	if unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, f.path, unix.RENAME_EXCHANGE) != nil {
		if err := os.Rename(spare, f.path); err != nil { // it is the first, or the file system cannot swap
			return err
		}
	}
	err := durable.SyncDir(dir)
	f.settled = err == nil
	return err
}

// overwrite makes data the durable content of a file, in the blocks that it has.
func overwrite(path string, data []byte) (err error) {
	var stat unix.Stat_t
	if unix.Lstat(path, &stat) == nil && (stat.Nlink > 1 || stat.Size != int64(len(data))) { // `cp -l` keeps its copy
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(data); err == nil {
		err = unix.Fdatasync(int(f.Fd()))
	}
	return errors.Join(err, f.Close())
}
