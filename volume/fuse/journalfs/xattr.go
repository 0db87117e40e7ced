package journalfs

import (
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// readXattr answers GETXATTR and LISTXATTR. The size 0 asks for the size of the answer.
func (fs *fileSystem) readXattr(r *fusedev.Request) error {
	to := r.Buffer(r.In[fuse.GetXAttrIn]().Size)
	return fs.use(r.NodeId, unix.O_PATH, func(fd int) (err error) {
		var n int
		if name, _ := r.Name[fuse.GetXAttrIn](); r.Op() == fusedev.GetXattr {
			n, err = unix.Getxattr(beneath.Self(fd), name, to)
		} else {
			n, err = unix.Listxattr(beneath.Self(fd), to)
		}
		if len(to) == 0 {
			r.Out[fuse.GetXAttrOut]().Size = uint32(n)
		} else if err == nil {
			r.Reply(to[:n])
		}
		return err
	})
}

// changeXattr answers SETXATTR and REMOVEXATTR.
func (fs *fileSystem) changeXattr(r *fusedev.Request) error {
	c := journal.Change{Op: journal.RemoveXattr}
	if r.Op() == fusedev.SetXattr {
		c.Op, c.Flags = journal.SetXattr, r.In[fuse.SetXAttrIn]().Flags
		c.Other, c.Data = r.Name[fuse.SetXAttrIn]()
	} else {
		c.Other, _ = r.Name[fuse.InHeader]()
	}
	return fs.change(r.NodeId, unix.O_PATH, func(apply gate.Maker, at string, fd int) error {
		c.Path = at
		if err := apply(&c, fd); err != nil || c.Op != journal.SetXattr || c.Other != beneath.AccessACL {
			return err
		}
		return clearSetID(apply, at, fd, func(st *unix.Stat_t) uint32 { // as chmod does
			if caller(r.Pid).maySetGroupID(st.Gid) {
				return 0
			}
			return unix.S_ISGID
		})
	})
}
