// Package journalfs is the FUSE file system through which programs use a synchronous volume. It reads from the volume's
// files, and passes each change to package gate.
//
// Nobody else changes these files meanwhile, so the kernel may cache all that it has read, and that a name is missing.
// The kernel also opens files, checks permissions and keeps the locks. It caches no writes but those to mapped memory.
package journalfs

import (
	"errors"
	"log/slog"
	"os"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/bindmount"
	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// cached is for how many seconds the kernel trusts a name or attributes: as good as for ever.
const cached = 365 * 24 * 60 * 60

const capabilities = fuse.CAP_ASYNC_READ | fuse.CAP_PARALLEL_DIROPS | fuse.CAP_READDIRPLUS | fuse.CAP_READDIRPLUS_AUTO |
	fuse.CAP_EXPLICIT_INVAL_DATA | fuse.CAP_CACHE_SYMLINKS | fuse.CAP_POSIX_ACL | fuse.CAP_DONT_MASK | fusedev.CapSyncfs |
	fuse.CAP_ALLOW_IDMAP | // for pods with hostUsers: false
	fuse.CAP_HANDLE_KILLPRIV_V2 // without it, the kernel asks for a file's capabilities before each write

// fileSystem answers the kernel for one volume.
type fileSystem struct {
	volume      *gate.Volume
	descriptors *share
	nodes       *table
	listings    *listings
	recent      recent

	// names is locked to remove or change a name, and read-locked to use a path outside of a change.
	names  sync.RWMutex
	closed bool // guarded by names; the volume's tree may be closed too
}

// mounter needs a process with the umask 0.
func mounter(all *descriptors, log *slog.Logger) gate.Mounter {
	return func(v *gate.Volume, at string) (func() error, error) {
		own := &share{of: all}
		fs := &fileSystem{volume: v, descriptors: own, nodes: newTable(own), listings: newListings(own)}
		if err := os.Mkdir(at, 0o700); err != nil {
			return nil, err
		}
		server, err := fusedev.Mount(at, fusedev.Config{
			Type: bindmount.JournalName, Flags: unix.MS_NOATIME | unix.MS_NODEV | unix.MS_NOSUID, // as a pool
			Capabilities: capabilities, Handle: fs.handle, Forget: fs.forget, Log: log,
		})
		if err != nil {
			return nil, errors.Join(err, os.Remove(at))
		}
		go func() {
			<-server.Ended()
			if err := errors.Join(v.Close(), server.Close()); err != nil {
				log.Warn("the journal of a volume has not ended cleanly", "path", at, "err", err)
			}
			fs.listings.clear()
			fs.nodes.clear()
		}()
		return func() error { fs.close(); return gate.Unmount(at) }, nil
	}
}

// handle answers a request. OPEN, CREATE and FLUSH get ENOSYS, after which the kernel opens and closes files by itself.
func (fs *fileSystem) handle(r *fusedev.Request) error {
	switch r.Op() {
	case fusedev.Lookup:
		return fs.lookup(r)
	case fusedev.Mknod, fusedev.Mkdir, fusedev.Symlink:
		return fs.create(r)
	case fusedev.Tmpfile:
		return fs.tmpfile(r)
	case fusedev.Link:
		return fs.link(r)
	case fusedev.Unlink, fusedev.Rmdir:
		return fs.remove(r)
	case fusedev.Rename, fusedev.Rename2:
		return fs.rename(r)
	case fusedev.Readlink:
		return fs.readlink(r)
	case fusedev.GetAttr:
		return fs.getAttr(r)
	case fusedev.Statx:
		return fs.statx(r)
	case fusedev.Statfs:
		return fs.statfs(r)
	case fusedev.SetAttr:
		return fs.setAttr(r)
	case fusedev.GetXattr, fusedev.ListXattr:
		return fs.readXattr(r)
	case fusedev.SetXattr, fusedev.RemoveXattr:
		return fs.changeXattr(r)
	case fusedev.Read:
		return fs.read(r)
	case fusedev.Lseek:
		return fs.lseek(r)
	case fusedev.Write:
		return fs.write(r)
	case fusedev.Fallocate:
		return fs.fallocate(r)
	case fusedev.Fsync, fusedev.FsyncDir, fusedev.Syncfs:
		return fs.sync(r)
	case fusedev.OpenDir:
		return fs.openDir(r)
	case fusedev.ReadDir, fusedev.ReadDirPlus:
		return fs.readDir(r)
	case fusedev.ReleaseDir:
		fs.listings.close(r.In[fuse.ReleaseIn]().Fh)
		return nil
	case fusedev.Release:
		return nil
	case fusedev.Ioctl:
		return unix.ENOTTY
	}
	return unix.ENOSYS
}

// close makes every call fail that needs a path. A copy of the mount may outlive the volume.
func (fs *fileSystem) close() {
	fs.names.Lock()
	defer fs.names.Unlock()
	fs.closed = true
	fs.recent.close()
}

// withPaths calls do while no name is removed or changed.
func (fs *fileSystem) withPaths(do func() error) error {
	fs.names.RLock()
	defer fs.names.RUnlock()
	if fs.closed {
		return gate.ErrClosed
	}
	return do()
}

// open opens a node. The caller closes the descriptor.
func (fs *fileSystem) open(id uint64, flags int) (fd int, err error) {
	err = fs.withPaths(func() (err error) {
		fd, err = fs.nodes.open(fs.volume.Tree, id, flags)
		return err
	})
	return fd, err
}

// use calls do with a descriptor of a node.
func (fs *fileSystem) use(id uint64, flags int, do func(fd int) error) (err error) {
	o, found := fs.recent.take(id, flags)
	if !found {
		o = opened{node: id, flags: flags}
		if o.fd, err = fs.open(id, flags); err != nil {
			return err
		}
	}
	defer fs.recent.put(o)
	return do(o.fd)
}

func (fs *fileSystem) forget(id, lookups uint64) {
	fs.recent.forget(id)
	fs.nodes.forget(id, lookups)
}

// change calls do as a change of a node, with the node's path for the journal and a descriptor.
func (fs *fileSystem) change(id uint64, flags int, do func(apply gate.Maker, at string, fd int) error) error {
	return fs.volume.Change(func(apply gate.Maker) error {
		return fs.use(id, flags, func(fd int) error {
			at, err := fs.nodes.path(fs.volume.Tree, id, fd)
			if err != nil {
				return err
			}
			return do(apply, at, fd)
		})
	})
}
