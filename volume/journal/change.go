// Package journal is the record of what is written to a synchronous volume between two snapshots.
//
// A [Tree] makes a [Change] on the primary, and makes it again in a replay. Changes travel as [Frame]s from the gate
// (package gate) to a mirror, whose [Store] keeps them. docs/design/synchronous.md has the argument.
package journal

import (
	"encoding/binary"
	"errors"
	"math"
)

// Op is what a [Change] does. Its values are stored.
type Op byte

// The operations, and the fields of a [Change] that each reads beside Path.
const (
	Create      Op = iota + 1 // Attr.Mode with the type; Other is a symbolic link's target, and Offset a device's number
	Link                      // Path becomes a name of the file at Other; see [Tree.Record] for a file without a name
	Remove                    // Flags of unlinkat
	Rename                    // to Other, with the Flags of renameat2
	Write                     // Data at Offset
	Truncate                  // to Length
	Allocate                  // Length at Offset, with the mode of fallocate in Flags
	Chown                     // Attr.UID and Attr.GID
	Chmod                     // Attr.Mode
	Touch                     // Attr.Atime and Attr.Mtime
	SetXattr                  // Other to Data, with the Flags of setxattr
	RemoveXattr               // Other
)

// Change is one call that has changed a volume.
type Change struct {
	Op     Op
	Volume string
	// Path is below the volume's top, which is ".". It is empty for an open file without a name, which no replay needs.
	Path           string
	Other          string
	Offset, Length int64
	Flags          uint32
	Data           []byte
	// Attr is the file's after the change, and Dirs are the modification times of the directories of Path and Other.
	Attr Attr
	Dirs [2]Time
}

// Attr is what a replay restores of a file's status.
type Attr struct {
	Mode, UID, GID uint32
	Atime, Mtime   Time
}

// Time is a timespec.
type Time struct{ Sec, Nsec int64 }

// Append appends the change as a [Frame].
func (c *Change) Append(to []byte) []byte {
	start := len(to)
	to = append(to, 0, 0, 0, 0, byte(KindChange), byte(c.Op))
	for _, n := range c.numbers() {
		to = binary.AppendVarint(to, *n)
	}
	for _, n := range c.words() {
		to = binary.AppendUvarint(to, uint64(*n))
	}
	for _, s := range c.texts() {
		to = append(binary.AppendUvarint(to, uint64(len(*s))), *s...)
	}
	return sealed(append(to, c.Data...), start)
}

var errChange = errors.New("a change in the journal cannot be read")

// ParseChange reads the payload of a frame. The change's Data is a part of it.
func ParseChange(payload []byte) (*Change, error) {
	if len(payload) == 0 {
		return nil, errChange
	}
	c, rest := &Change{Op: Op(payload[0])}, payload[1:]
	for _, field := range c.numbers() {
		n, size := binary.Varint(rest)
		if size <= 0 {
			return nil, errChange
		}
		*field, rest = n, rest[size:]
	}
	for _, field := range c.words() {
		n, size := binary.Uvarint(rest)
		if size <= 0 || n > math.MaxUint32 {
			return nil, errChange
		}
		*field, rest = uint32(n), rest[size:]
	}
	for _, field := range c.texts() {
		n, size := binary.Uvarint(rest)
		if size <= 0 || n > uint64(len(rest)-size) {
			return nil, errChange
		}
		*field, rest = string(rest[size:][:n]), rest[size:][n:]
	}
	c.Data = rest
	return c, nil
}

func (c *Change) numbers() [10]*int64 {
	a := &c.Attr
	return [...]*int64{
		&c.Offset, &c.Length, &a.Atime.Sec, &a.Atime.Nsec, &a.Mtime.Sec, &a.Mtime.Nsec,
		&c.Dirs[0].Sec, &c.Dirs[0].Nsec, &c.Dirs[1].Sec, &c.Dirs[1].Nsec,
	}
}

func (c *Change) words() [4]*uint32 {
	return [...]*uint32{&c.Flags, &c.Attr.Mode, &c.Attr.UID, &c.Attr.GID}
}

func (c *Change) texts() [3]*string { return [...]*string{&c.Volume, &c.Path, &c.Other} }
