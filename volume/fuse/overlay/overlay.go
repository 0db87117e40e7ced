// Package overlay serves a file over FUSE, and keeps in memory what is written to it. So btrfs can replay its log in an
// image that stays as it is. Only cmd/mount links it, and package btrfs starts that.
package overlay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// block is the unit in which writes are kept: the sector of a pool.
const block = 4096

// Serve answers at the descriptor of a FUSE device, whose mount has a regular file as its root, until that is unmounted.
func Serve(device int, base *os.File) error {
	info, err := base.Stat()
	if err != nil {
		return err
	}
	f := &file{RawFileSystem: fuse.NewDefaultRawFileSystem(), base: base, size: info.Size(), written: map[int64][]byte{}}
	// The library would report the unmount as an error. What fails before that, the mount's user sees.
	options := &fuse.MountOptions{DisableXAttrs: true, Logger: log.New(io.Discard, "", 0)}
	server, err := fuse.NewServer(f, fmt.Sprint("/dev/fd/", device), options)
	if err != nil {
		return fmt.Errorf("serve an overlay of %s: %w", base.Name(), err)
	}
	server.Serve()
	return nil
}

type file struct {
	fuse.RawFileSystem
	base io.ReaderAt
	size int64

	mu      sync.RWMutex
	written map[int64][]byte // blocks by their offset
}

func (f *file) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	const forever = 1 << 30 // seconds
	out.AttrValid, out.Attr = forever, fuse.Attr{Ino: fuse.FUSE_ROOT_ID, Mode: fuse.S_IFREG | 0o600, Nlink: 1, Size: uint64(f.size)}
	return fuse.OK
}

func (f *file) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	offset := int64(in.Offset)
	n, err := f.base.ReadAt(buf[:in.Size], offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fuse.EIO
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	for at := offset / block * block; at < offset+int64(n); at += block {
		if data := f.written[at]; data != nil {
			copy(buf[max(at-offset, 0):n], data[max(offset-at, 0):])
		}
	}
	return fuse.ReadResultData(buf[:n]), fuse.OK
}

// Write takes whole blocks, as the loop device above sends them.
func (f *file) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if in.Offset%block != 0 || len(data)%block != 0 {
		return 0, fuse.EINVAL
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for at := 0; at < len(data); at += block {
		f.written[int64(in.Offset)+int64(at)] = bytes.Clone(data[at : at+block])
	}
	return uint32(len(data)), fuse.OK
}

func (f *file) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status { return fuse.OK }
