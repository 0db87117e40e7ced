// Package archive writes the files of a volume as one tar file, and makes files of it again: with owners, modes,
// times, hard links, holes, extended attributes and device files. It is a PAX archive; files with holes have GNU tar's
// sparse format 1.0.
package archive

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/damage"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Write writes the directory and all in it. Sockets are left out: they are a running program's. Of files that
// are written to meanwhile, the archive may have some changes and lack earlier ones; a file that gets shorter is an error.
// Damaged files are left out: then the archive is complete otherwise, and the error is a [damage.LeftOut].
func Write(ctx context.Context, w io.Writer, dir string) error { return WritePart(ctx, w, dir, "") }

// WritePart is [Write] for what is at a clean path below the directory, with the directories on the way to it.
func WritePart(ctx context.Context, w io.Writer, dir, part string) error {
	d, err := beneath.Open(dir)
	if err != nil {
		return fmt.Errorf("archive files: %w", err)
	}
	defer d.Close()
	t := writer{out: &output{ctx: ctx, to: w}, first: map[inode]string{}}
	t.Writer = tar.NewWriter(t.out)
	var damaged []string
	buf := make([]byte, 128<<10)
	for i, letter := range part {
		if letter != '/' {
			continue
		}
		err := d.Walk(part[:i], func(path string, fd int, stat *unix.Stat_t) error {
			return cmp.Or(t.add(path, fd, stat), beneath.ErrSkip)
		})
		if err != nil {
			return fmt.Errorf("archive files: %w", err)
		}
	}
	err = d.Walk(part, func(path string, fd int, stat *unix.Stat_t) error {
		if damage.Is(tryReading(ctx, fd, stat, buf)) { // add meets any other error again
			damaged = append(damaged, path)
			return nil
		}
		return t.add(cmp.Or(path, "."), fd, stat)
	})
	if err == nil {
		err = t.Close()
	}
	if err != nil {
		return fmt.Errorf("archive files: %w", err)
	}
	if len(damaged) > 0 {
		return &damage.LeftOut{Files: damage.List(damaged)}
	}
	return nil
}

// tryReading reads a file before its header is written, which cannot be taken back. The page cache keeps it meanwhile.
func tryReading(ctx context.Context, fd int, stat *unix.Stat_t, buf []byte) error {
	if stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil
	}
	return beneath.Regular(fd, os.O_RDONLY|unix.O_NOATIME, func(f *os.File) error {
		return beneath.Data(f, stat.Size, func(offset, length int64) error {
			_, err := io.CopyBuffer(&output{ctx: ctx, to: io.Discard}, io.NewSectionReader(f, offset, length), buf)
			return err
		})
	})
}

type inode struct{ dev, ino uint64 }

type writer struct {
	*tar.Writer
	out   *output
	first map[inode]string // the name by which a file with several was written
	// portable, if not nil, is for [Pack]: it may change each header, and holes are written as zeros.
	portable func(*tar.Header)
	sparse   int // how many files had holes
}

// output is where the archive goes, until ctx ends.
type output struct {
	ctx context.Context
	to  io.Writer
}

func (o *output) Write(b []byte) (int, error) {
	if o.ctx.Err() != nil {
		return 0, context.Cause(o.ctx)
	}
	return o.to.Write(b)
}

// add adds what fd refers to, whatever has that name now: a pod may have put a link in its place that leads out of the volume.
func (t *writer) add(name string, fd int, stat *unix.Stat_t) error {
	info, err := os.Stat(beneath.Self(fd))
	if err != nil || info.Mode()&fs.ModeSocket != 0 {
		return err
	}
	target := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err = beneath.Readlink(fd); err != nil {
			return err
		}
	}
	h, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return err
	}
	h.Name, h.Format, h.Uname, h.Gname = name, tar.FormatPAX, "", "" // this machine's names mean nothing elsewhere
	if info.IsDir() {
		h.Name += "/"
	}
	attributes, err := beneath.Xattrs(fd)
	if err != nil {
		return fmt.Errorf("read extended attributes of %s: %w", name, err)
	}
	h.PAXRecords = map[string]string{}
	for _, a := range attributes {
		h.PAXRecords[recordOf(a.Name)] = string(a.Value)
		if err := addACLRecord(h.PAXRecords, a.Name, a.Value); err != nil {
			return fmt.Errorf("read the ACL of %s: %w", name, err)
		}
	}
	if t.portable != nil {
		t.portable(h)
	}
	if !info.IsDir() && stat.Nlink > 1 {
		id := inode{stat.Dev, stat.Ino}
		if first := t.first[id]; first != "" {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
			return t.WriteHeader(h)
		}
		t.first[id] = name
	}
	if !info.Mode().IsRegular() {
		return t.WriteHeader(h)
	}
	return beneath.Regular(fd, os.O_RDONLY, func(f *os.File) error { return t.file(h, f) })
}

// file adds a regular file without its holes.
func (t *writer) file(h *tar.Header, f *os.File) error {
	name, size := h.Name, h.Size
	extents, err := extentsOf(f, size, maxExtents)
	if err != nil {
		return fmt.Errorf("find the holes of %s: %w", name, err)
	}
	if t.portable != nil {
		extents = []extent{{length: size}}
	}
	if size == 0 || len(extents) == 1 && extents[0].length == size {
		err = t.WriteHeader(h)
	} else {
		err = t.writeSparseHeader(h, extents)
	}
	if err != nil {
		return err
	}
	for _, e := range extents {
		n, err := io.Copy(t, io.NewSectionReader(f, e.offset, e.length))
		if err != nil {
			return err
		}
		if n < e.length {
			return gotShorter(name)
		}
	}
	info, err := f.Stat()
	if err == nil && info.Size() < size { // what was cut off would pass for a hole
		return gotShorter(name)
	}
	return err
}

func gotShorter(name string) error {
	return fmt.Errorf("%s got shorter while it was read: stop the pod that writes to it, or try again", name)
}

func (t *writer) writeSparseHeader(h *tar.Header, extents []extent) error {
	t.sparse++
	sparseMap := sparseHeader(h, extents, t.sparse)
	if err := t.Flush(); err != nil { // the padding of the entry before
		return err
	}
	var header bytes.Buffer
	to := t.out.to
	t.out.to = &header
	err := t.WriteHeader(h)
	if t.out.to = to; err != nil {
		return err
	}
	renameStandIns(header.Bytes())
	if _, err := t.out.Write(header.Bytes()); err != nil {
		return err
	}
	_, err = t.Write(sparseMap)
	return err
}
