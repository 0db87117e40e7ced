// Package remotefs is both ends of a mounted volume: [Mount] is a FUSE file system, and [Serve] carries its requests
// out on the volume's peer. The daemon between them decides when that is allowed. See docs/design/mounts.md.
package remotefs

import (
	"bytes"
	"encoding/gob"
	"io"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

const (
	maxData   = 1 << 20  // of a read or a write: the kernel's limit
	smallFile = 64 << 10 // comes with the reply to its opening
)

// op is what a request asks for. Other versions know these numbers: add at the end of a block.
type op uint8

const (
	opPing op = iota
	opStat
	opOpen
	opRead
	opList
	opReadlink
	opStatfs
	opSync
	opSyncfs
	opSeek
	opXattrs
	opLock
	opTestLock
)

// These change files.
const (
	opMake op = 64 + iota
	opWrite
	opSetattr
	opRemove
	opRename
	opLink
	opSetxattr
	opRemovexattr
	opAllocate
)

func (o op) kind() byte {
	if o >= opMake {
		return mountwire.Change
	}
	return mountwire.Query
}

// request has all that is needed to open its file again, so a new session needs no recovery.
type request struct {
	Op     op
	Path   string
	Expect *identity // of what is at Path; nil: anything
	Handle uint64    // chosen by the client: the file stays open under it; 0: it is not opened
	Access int       // of the handle, such as O_RDWR
	Closed []uint64  // handles that are done with

	To     string // the new name, the target of a symlink, or the name of an extended attribute
	Offset int64
	Size   uint32
	Flags  int // of the system call
	New    fuse.Attr
	Set    fuse.SetAttrInCommon
	Lock   *fuse.FileLock
	Holder uint64 // the handle under which the locks of its owner are kept

	data []byte
}

// Meta is a file's attributes. It is exported for encoding/gob.
type Meta struct {
	Attr    fuse.Attr
	Xattrs  map[string]string
	Partial bool // Xattrs were left out
}

type reply struct {
	Meta     // afterwards
	Errno    syscall.Errno
	Written  uint32
	Offset   int64
	Entries  map[string]Meta
	Statfs   *fuse.StatfsOut
	Conflict fuse.FileLock
	Unlocked bool // the holder has no lock left, and its handle is closed

	data []byte
}

// identity recognizes a file. Inode numbers do so only within a tenure: one epoch of a volume, in one boot of its peer.
type identity struct {
	Attr   fuse.Attr // as it was last seen
	Moved  bool      // that was in another tenure
	Intact bool      // it is open, and no write can have been lost since
}

func (id *identity) matches(now fuse.Attr) bool {
	switch was := id.Attr; {
	case (was.Mode^now.Mode)&syscall.S_IFMT != 0:
		return false
	case !id.Moved:
		return was.Ino == now.Ino
	default:
		return now.IsDir() || id.Intact && was.Size == now.Size && was.ModTime().Equal(now.ModTime())
	}
}

// codec puts a gob and raw data into each frame. Sending and decoding may go on at the same time.
type codec struct {
	out     bytes.Buffer
	frame   mountwire.Frame
	encoder *gob.Encoder

	in      bytes.Reader
	decoder *gob.Decoder
}

func newCodec() *codec {
	c := &codec{}
	c.encoder, c.decoder = gob.NewEncoder(&c.out), gob.NewDecoder(&c.in)
	return c
}

func (c *codec) send(w io.Writer, kind byte, message any, data []byte) error {
	c.out.Reset()
	if err := c.encoder.Encode(message); err != nil {
		return err
	}
	c.frame = mountwire.Make(c.frame, kind, c.out.Bytes(), data)
	_, err := w.Write(c.frame)
	return err
}

// decode returns data that shares the frame's memory.
func (c *codec) decode(f mountwire.Frame, message any) (data []byte, err error) {
	c.in.Reset(f.Payload())
	err = c.decoder.Decode(message)
	return f[len(f)-c.in.Len():], err
}
