package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/crc64"
	"io"
	"syscall"
)

const (
	kernelMagic   = "btrfs-stream\x00"
	kernelVersion = 1
	// maxCommand is how long a command of version 1 may be, and header its beginning: the length of the rest, its kind, a checksum.
	maxCommand = 64 << 10
	header     = 10
	timeSize   = 12 // seconds and nanoseconds
)

// What a command does.
const (
	cmdSubvolume = iota + 1
	cmdSnapshot
	cmdMkfile
	cmdMkdir
	cmdMknod
	cmdMkfifo
	cmdMksock
	cmdSymlink
	cmdRename
	cmdLink
	cmdUnlink
	cmdRmdir
	cmdSetXattr
	cmdRemoveXattr
	cmdWrite
	cmdClone
	cmdTruncate
	cmdChmod
	cmdChown
	cmdUtimes
	cmdEnd
	cmdUpdateExtent
)

// What an attribute of a command is.
const (
	// attrNoCOW is ours: 1 if the command's file has the attribute NOCOW, 0 if it has lost it. The kernel does not use
	// this number, and receivers of all versions accept it.
	attrNoCOW       = 0
	attrUUID        = 1
	attrInode       = 3
	attrSize        = 4
	attrMode        = 5
	attrUID         = 6
	attrGID         = 7
	attrDevice      = 8
	attrChanged     = 9
	attrModified    = 10
	attrAccessed    = 11
	attrXattrName   = 13
	attrXattrData   = 14
	attrPath        = 15
	attrPathTo      = 16
	attrPathLink    = 17
	attrOffset      = 18
	attrData        = 19
	attrCloneUUID   = 20
	attrClonePath   = 22
	attrCloneOffset = 23
	attrCloneLength = 24
	attrs           = 25
)

var errStream = errors.New("the stream is damaged")

// command is one step of a stream. What it has of bytes is good until the next is read.
type command struct {
	kind  uint16
	attrs [attrs][]byte
}

// text is an attribute that may be empty.
func (c *command) text(attr int) string { return string(c.attrs[attr]) }

// number is an attribute of 8 bytes; 0 if it is missing.
func (c *command) number(attr int) uint64 {
	if len(c.attrs[attr]) != 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(c.attrs[attr])
}

// reader reads commands, and nothing after the last.
type reader struct {
	r   io.Reader
	buf []byte
	position
}

// position is a place between two commands, and the sum of what is before it: that of the commands'
// headers, each of which has a checksum of its command.
type position struct {
	bytes int64
	sum   uint64
}

var sums = crc64.MakeTable(crc64.ECMA)

// pass goes on behind a command.
func (p *position) pass(head []byte) {
	p.bytes += header + int64(binary.LittleEndian.Uint32(head))
	p.sum = crc64.Update(p.sum, sums, head[:header])
}

// readKernelHead reads what the kernel writes before the first command.
func readKernelHead(r io.Reader) error {
	head := make([]byte, len(kernelMagic)+4)
	if _, err := io.ReadFull(r, head); err != nil {
		return cutOff(err)
	}
	if string(head[:len(kernelMagic)]) != kernelMagic {
		return errStream
	}
	if v := binary.LittleEndian.Uint32(head[len(kernelMagic):]); v != kernelVersion {
		return fmt.Errorf("the stream has version %d, and this program reads %d", v, kernelVersion)
	}
	return nil
}

// raw is the next command as it is in the stream.
func (s *reader) raw() ([]byte, error) {
	if s.buf == nil {
		s.buf = make([]byte, maxCommand)
	}
	if _, err := io.ReadFull(s.r, s.buf[:header]); err != nil {
		return nil, cutOff(err)
	}
	size := binary.LittleEndian.Uint32(s.buf)
	if size > maxCommand-header {
		return nil, errStream
	}
	all := s.buf[:header+size]
	if _, err := io.ReadFull(s.r, all[header:]); err != nil {
		return nil, cutOff(err)
	}
	return all, nil
}

// next is the next command.
func (s *reader) next() (*command, error) {
	all, err := s.raw()
	if err != nil {
		return nil, err
	}
	behind := s.position
	behind.pass(all)
	sum := binary.LittleEndian.Uint32(all[6:])
	clear(all[6:header])
	// The kernel's CRC begins with zeros and ends without an inversion.
	if ^crc32.Update(^uint32(0), crc32.MakeTable(crc32.Castagnoli), all) != sum {
		return nil, errStream
	}
	c, err := parse(all)
	if err == nil {
		s.position = behind
	}
	return c, err
}

// parse takes a command apart.
func parse(all []byte) (*command, error) {
	c := &command{kind: binary.LittleEndian.Uint16(all[4:])}
	for rest := all[header:]; len(rest) > 0; {
		if len(rest) < 4 {
			return nil, errStream
		}
		attr, size := binary.LittleEndian.Uint16(rest), int(binary.LittleEndian.Uint16(rest[2:]))
		if attr >= attrs || len(rest) < 4+size {
			return nil, errStream
		}
		c.attrs[attr], rest = rest[4:4+size], rest[4+size:]
	}
	return c, nil
}

func cutOff(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return err // the receiver has refused more, and a part would keep the room
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("%w: %w", ErrCutOff, err)
}
