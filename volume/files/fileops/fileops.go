// Package fileops carries out single requests for the files below a directory, and follows no symlink. Package mounts
// routes them to a volume and decides when they may run. See docs/design/files.md.
package fileops

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Op is what a request does.
type Op string

// The operations.
const (
	Stat   Op = "stat" // a missing file is no error, but the zero File
	Wait   Op = "wait" // Stat, once the ETag is not IfNoneMatch, or after about a minute
	List   Op = "list" // the content is a Listing as JSON
	Get    Op = "get"
	Put    Op = "put"
	Chown  Op = "chown" // sets the owner and the mode of Meta, and leaves the content alone
	Mkdir  Op = "mkdir"
	Delete Op = "delete" // a directory has to be empty

	// Summary is Stat for all that is at a path: Size is the total, Modified the newest, and equal versions have one ETag.
	Summary  Op = "summary"
	Versions Op = "versions" // the answer is a History
	Archive  Op = "archive"  // of a snapshot or kept data; the content is a tar file
	Restore  Op = "restore"  // replaces what is at the path by what From has there
	Index    Op = "index"    // the content describes all that is at a path, for [Compare]
	Diff     Op = "diff"     // of kept data and its claim; the answer is a Difference
)

// KeptPrefix, before its ID, names kept data where a VolumeSnapshot can be named.
const KeptPrefix = "kept/"

// Request is an operation on one path.
type Request struct {
	Op              Op
	Namespace, Name string // of a claim
	Snapshot        bool   // Name is a VolumeSnapshot's
	Kept            string // the ID of kept data of the claim, whose files are meant; "": none
	Path            string // "": the top directory
	After           string // List begins after this name
	From            string // a VolumeSnapshot of the claim, or its kept data
	// IfMatch is the ETag that the file must have; for Get, until its last byte is read. IfNoneMatch "*": it must not exist.
	IfMatch, IfNoneMatch string

	Body io.Reader // of Put
	Size int64     // of Body
	Meta *Meta     // nil: a file keeps its owner and mode, and a new one gets its directory's
}

// In returns the request for an operation on the same path in a restore point, which is named as in From.
func (r Request) In(point string, op Op) Request {
	if id, is := strings.CutPrefix(point, KeptPrefix); is && id != "" {
		return Request{Op: op, Namespace: r.Namespace, Name: r.Name, Kept: id, Path: r.Path}
	}
	return Request{Op: op, Namespace: r.Namespace, Name: point, Snapshot: true, Path: r.Path}
}

// Meta is what Put can set beside the content.
type Meta struct {
	UID      uint32    `json:"uid"`
	GID      uint32    `json:"gid"`
	Mode     uint32    `json:"mode"`            // 0777 at most
	Modified time.Time `json:"modified"`        // Put sets no time in the future
	Stamp    string    `json:"stamp,omitempty"` // outlasts later writes, and so shows that they came after that Put
}

// File describes what is at a path.
type File struct {
	Meta
	Name string `json:"name,omitempty"` // in a Listing
	Kind string `json:"kind"`           // Regular, "directory", "symlink" or "special"
	Size int64  `json:"size"`
	ETag string `json:"etag"`           // changes with every write, and when the volume moves
	Torn bool   `json:"torn,omitempty"` // the last Put has not completed
	Kept string `json:"kept,omitempty"` // after Restore, the VolumeSnapshot that has what was replaced
}

// Regular is the Kind of a file with content.
const Regular = "file"

// The extended attributes for Stamp and Torn, which are replicated with their file.
const stampAttr, tornAttr = "user.rookery.stamp", "user.rookery.torn"

var (
	// ErrChanged is that IfMatch or IfNoneMatch does not hold. Nothing was written.
	ErrChanged = errors.New("the file has been changed or created meanwhile: look at it again")
	// ErrIrregular is that content was asked of something that has none.
	ErrIrregular = errors.New("it is not a regular file, and symlinks are not followed")
)

func (r Request) check(f File) error {
	switch {
	case r.IfMatch != "" && r.IfMatch != f.ETag, r.IfNoneMatch == "*" && f.Kind != "":
		return ErrChanged
	case r.Op != Delete && f.Kind != "" && f.Kind != Regular:
		return ErrIrregular
	}
	return nil
}

// Describe carries out Stat.
func Describe(dir, path string) (f File, err error) {
	err = on(dir, path, func(fd int) error { f, err = describe(fd); return err })
	if err == unix.ENOENT { // not the wrapped one of dir
		return File{}, nil
	}
	return f, err
}

func on(dir, path string, do func(fd int) error) error {
	d, err := beneath.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.On(path, do)
}

func describe(fd int) (File, error) {
	f, err := stat(fd)
	if err != nil || f.Kind != Regular {
		return f, err
	}
	attrs, err := beneath.Xattrs(fd)
	for _, a := range attrs {
		if f.Torn = f.Torn || a.Name == tornAttr; a.Name == stampAttr {
			f.Stamp = fmt.Sprintf("%.64s", a.Value)
		}
	}
	return f, err
}

// stat leaves out Stamp and Torn.
func stat(fd int) (File, error) {
	var s unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS, &s); err != nil {
		return File{}, err
	}
	modified := timeOf(s.Mtime.Sec, int64(s.Mtime.Nsec))
	return File{
		Meta: Meta{UID: s.Uid, GID: s.Gid, Mode: uint32(s.Mode & 0o777), Modified: modified},
		Kind: kindOf(uint32(s.Mode)), Size: int64(s.Size),
		ETag: fmt.Sprintf(`"%x-%x-%x-%x.%x"`, s.Ino, s.Size, modified.UnixNano(), s.Ctime.Sec, s.Ctime.Nsec),
	}, nil
}

// timeOf is a file's time, within the range of JSON's.
func timeOf(sec, nsec int64) time.Time {
	const lastSecond = 253402300799 // of the year 9999
	return time.Unix(min(max(sec, 0), lastSecond), nsec).UTC()
}

func kindOf(mode uint32) string {
	switch mode & unix.S_IFMT {
	case unix.S_IFREG:
		return Regular
	case unix.S_IFDIR:
		return "directory"
	case unix.S_IFLNK:
		return "symlink"
	}
	return "special"
}
