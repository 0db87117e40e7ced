// Package journalfs is the FUSE file system through which programs use a synchronous volume. It reads from the volume's
// files, and passes each change to package gate.
//
// Nobody else changes these files meanwhile, so the kernel may cache all that it has read. The kernel also checks
// permissions and keeps the locks. It caches no writes but those to mapped memory.
package journalfs

import (
	"errors"
	"log/slog"
	"os"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/bindmount"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

const (
	// cached is for how many seconds the kernel trusts a name or attributes: as good as for ever.
	cached = 365 * 24 * 60 * 60
	// maxWrite bounds a request, and so the buffer of each one that is under way.
	maxWrite = 256 << 10
)

// fileSystem answers the kernel for one volume.
type fileSystem struct {
	fuse.RawFileSystem // for what is not supported
	volume             *gate.Volume
	nodes              *table

	// names is locked to remove or change a name, and read-locked to use a path outside of a change.
	names  sync.RWMutex
	closed bool // guarded by names: the volume's tree may be

	handles sync.Map // the descriptors that the kernel has; a directory's value is its [listing]
}

// mounter needs a process with the umask 0.
func mounter(log *slog.Logger) gate.Mounter {
	return func(v *gate.Volume, at string) (func() error, error) {
		fs := &fileSystem{RawFileSystem: fuse.NewDefaultRawFileSystem(), volume: v, nodes: newTable()}
		if err := os.Mkdir(at, 0o700); err != nil {
			return nil, err
		}
		server, err := fuse.NewServer(fs, at, &fuse.MountOptions{
			Name: bindmount.JournalName, FsName: at, AllowOther: true, Options: []string{"default_permissions"}, EnableAcl: true,
			DirectMountStrict: true, DirectMountFlags: unix.MS_NOATIME | unix.MS_NODEV | unix.MS_NOSUID, // as a pool
			IDMappedMount: true, // for pods with hostUsers: false
			MaxWrite:      maxWrite, DisableSplice: true, DisableReadDirPlus: true,
			ExplicitDataCacheControl: true, EnableSymlinkCaching: true,
			// Without that, the kernel asks for a file's capabilities before each write.
			ExtraCapabilities: fuse.CAP_HANDLE_KILLPRIV_V2 | fuse.CAP_DONT_MASK,
			Logger:            slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		})
		if err != nil {
			return nil, errors.Join(err, os.Remove(at))
		}
		go func() {
			server.Serve()
			if err := v.Close(); err != nil {
				log.Warn("the journal of a volume has not ended cleanly", "path", at, "err", err)
			}
			fs.closeAll()
		}()
		return func() error { fs.close(); return gate.Unmount(at) }, nil
	}
}

// close has every call that needs a path fail. A copy of the mount may outlive the volume.
func (fs *fileSystem) close() {
	fs.names.Lock()
	defer fs.names.Unlock()
	fs.closed = true
}

// closeAll closes what the kernel has not released when its connection ends.
func (fs *fileSystem) closeAll() {
	for fd := range fs.handles.Range {
		fs.release(fd.(uint64))
	}
	fs.nodes.clear()
}

func (fs *fileSystem) release(handle uint64) {
	if _, open := fs.handles.LoadAndDelete(handle); open {
		unix.Close(int(handle)) // nothing is cached that this could fail to write
	}
}

// open opens a node, outside of a change.
func (fs *fileSystem) open(id uint64, flags int) (int, error) {
	fs.names.RLock()
	defer fs.names.RUnlock()
	if fs.closed {
		return -1, gate.ErrClosed
	}
	return fs.nodes.open(fs.volume.Tree, id, flags)
}

// inspect calls read with a descriptor of a node that has O_PATH.
func (fs *fileSystem) inspect(id uint64, read func(fd int) error) fuse.Status {
	fd, err := fs.open(id, unix.O_PATH)
	if err == nil {
		defer unix.Close(fd)
		err = read(fd)
	}
	return status(err)
}

func status(err error) fuse.Status {
	if err == nil {
		return fuse.OK
	} else if errno, is := errors.AsType[syscall.Errno](err); is {
		return fuse.Status(errno)
	}
	return fuse.EIO
}

func (fs *fileSystem) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return fs.inspect(fuse.FUSE_ROOT_ID, func(fd int) error {
		var st syscall.Statfs_t
		err := syscall.Fstatfs(fd, &st)
		out.FromStatfsT(&st)
		return err
	})
}
