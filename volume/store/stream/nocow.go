package stream

import (
	"encoding/binary"
	"io"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// noCOWAttr says that a command's file or directory has NOCOW, or has lost it.
func noCOWAttr(set bool) attr {
	if set {
		return attr{attrNoCOW, uint64(1)}
	}
	return attr{attrNoCOW, uint64(0)}
}

// WithNoCOW returns the kernel's stream of a snapshot with the attribute NOCOW (chattr +C) of its files and
// directories, which version 1 of that stream lacks. noCOW says whether an inode has it in the snapshot, and whether
// it had it in the base. Earlier receivers ignore what is added.
func WithNoCOW(kernel io.Reader, snapshot *beneath.Dir, noCOW func(inode uint64) (is, was bool, err error)) io.Reader {
	return &annotator{commands: reader{r: kernel}, snapshot: snapshot, noCOW: noCOW}
}

type annotator struct {
	commands reader
	snapshot *beneath.Dir
	noCOW    func(inode uint64) (is, was bool, err error)

	begun, ended bool
	written      string // the path of the last write
	unread       []byte
}

func (a *annotator) Read(b []byte) (n int, err error) {
	for n < len(b) { // most commands are small, and each read may become a packet
		if len(a.unread) == 0 {
			next, err := a.next()
			if err != nil {
				return n, err
			}
			a.unread = next
		}
		copied := copy(b[n:], a.unread)
		n, a.unread = n+copied, a.unread[copied:]
	}
	return n, nil
}

// next is the head or a command.
func (a *annotator) next() ([]byte, error) {
	switch {
	case a.ended:
		return nil, io.EOF
	case !a.begun:
		a.begun = true
		return kernelHead(), readKernelHead(a.commands.r)
	}
	raw, err := a.commands.raw()
	if err != nil {
		return nil, err
	}
	c, err := parse(raw)
	if err != nil {
		return nil, err
	}
	a.ended = c.kind == cmdEnd
	inode, err := a.inodeOf(c)
	if err != nil || inode == 0 {
		return raw, err
	}
	is, was, err := a.noCOW(inode)
	if err != nil || !is && !was {
		return raw, err
	}
	return seal(noCOWAttr(is).appendTo(raw), c.kind), nil
}

// inodeOf is the inode that may get NOCOW with a command; 0: none. One that exists gets it before it is written to,
// since it must be empty then, or else with its times, which the kernel sends for each inode that has changed.
func (a *annotator) inodeOf(c *command) (uint64, error) {
	switch c.kind {
	case cmdMkfile, cmdMkdir:
		return c.number(attrInode), nil
	case cmdWrite, cmdTruncate:
		if c.text(attrPath) == a.written {
			return 0, nil
		}
		a.written = c.text(attrPath)
	case cmdUtimes:
	default:
		return 0, nil
	}
	stat, err := a.snapshot.Stat(c.text(attrPath))
	if err != nil || stat == nil {
		return 0, err
	}
	// While directories change places, the path may be another inode's in the snapshot.
	changed := c.attrs[attrChanged]
	if len(changed) == timeSize && binary.LittleEndian.Uint32(changed[8:]) != uint32(stat.Ctim.Nsec) {
		return 0, nil
	}
	return stat.Ino, nil
}
