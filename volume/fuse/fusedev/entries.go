package fusedev

import (
	"github.com/hanwen/go-fuse/v2/fuse"
)

// dirent is struct fuse_dirent without its name.
type dirent struct {
	inode, next  uint64
	length, kind uint32
}

// ReplyEntries answers READDIR or READDIRPLUS with as many entries as fit. For READDIRPLUS it calls lookup with each of
// them. If lookup leaves the node ID 0, the kernel takes only the name.
func (r *Request) ReplyEntries(entries []fuse.DirEntry, lookup func(name string, out *fuse.EntryOut)) {
	data := r.Buffer(r.In[fuse.ReadIn]().Size)[:0]
	var found fuse.EntryOut
	var prefix []byte
	if r.Op() == ReadDirPlus {
		prefix = bytesOf(&found)
	}
	for _, e := range entries {
		head := bytesOf(&dirent{inode: e.Ino, next: e.Off, length: uint32(len(e.Name)), kind: e.Mode >> 12})
		padding := -len(e.Name) & 7
		if len(data)+len(prefix)+len(head)+len(e.Name)+padding > cap(data) {
			break
		}
		if found = (fuse.EntryOut{}); prefix != nil && e.Name != "." && e.Name != ".." {
			lookup(e.Name, &found)
		}
		data = append(append(append(data, prefix...), head...), e.Name...)
		data = append(data, make([]byte, padding)...)
	}
	r.Reply(data)
}
