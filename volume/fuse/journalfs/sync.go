package journalfs

import (
	"errors"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
)

// sync syncs a file or the file system here while the mirrors sync the journal, and waits for both.
func (fs *fileSystem) sync(r *fusedev.Request) error {
	const onlyData = 1
	id, local := r.NodeId, unix.Fsync
	if r.Op() == fusedev.Syncfs {
		id, local = fuse.FUSE_ROOT_ID, unix.Syncfs
	} else if r.In[fuse.FsyncIn]().FsyncFlags&onlyData != 0 {
		local = unix.Fdatasync
	}
	mirrored := fs.volume.Sync()
	if err := fs.use(id, unix.O_RDONLY, local); err != nil {
		return err
	}
	// Programs take EINTR from a sync for a broken disk, so only a program that is killed gets it.
	err := mirrored.Wait(r.Interrupted())
	for errors.Is(err, unix.EINTR) && !caller(r.Pid).killed() {
		again := make(chan struct{})
		time.AfterFunc(100*time.Millisecond, func() { close(again) })
		err = mirrored.Wait(again)
	}
	return err
}
