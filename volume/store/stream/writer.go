package stream

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"time"
)

// attr is an attribute of a command that is written: a string, bytes, a number of 8 bytes, or a time.
type attr struct {
	kind  uint16
	value any
}

func (a attr) appendTo(b []byte) []byte {
	at := len(b)
	b = append(b, 0, 0, 0, 0)
	switch v := a.value.(type) {
	case string:
		b = append(b, v...)
	case []byte:
		b = append(b, v...)
	case uint64:
		b = binary.LittleEndian.AppendUint64(b, v)
	case time.Time:
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(b, uint64(v.Unix())), uint32(v.Nanosecond()))
	}
	binary.LittleEndian.PutUint16(b[at:], a.kind)
	binary.LittleEndian.PutUint16(b[at+2:], uint16(len(b)-at-4))
	return b
}

// seal fills in the header of a command.
func seal(b []byte, kind uint16) []byte {
	binary.LittleEndian.PutUint32(b, uint32(len(b)-header))
	binary.LittleEndian.PutUint16(b[4:], kind)
	clear(b[6:header])
	binary.LittleEndian.PutUint32(b[6:], ^crc32.Update(^uint32(0), crc32.MakeTable(crc32.Castagnoli), b))
	return b
}

func kernelHead() []byte { return binary.LittleEndian.AppendUint32([]byte(kernelMagic), kernelVersion) }

// writer writes commands as the kernel does.
type writer struct {
	w      io.Writer
	buf    []byte
	spare  string   // no name at the top of the tree begins with it
	raised []string // directories that are at the top for now, each relative to the one before
}

func (w *writer) head() error {
	_, err := w.w.Write(kernelHead())
	return err
}

// put writes a command about a path of any length.
func (w *writer) put(kind uint16, path string, attrs ...attr) error {
	path, err := w.reach(path)
	if err != nil {
		return err
	}
	return w.emit(kind, append([]attr{{attrPath, path}}, attrs...)...)
}

// end writes the last command.
func (w *writer) end() error {
	if err := w.lower(0); err != nil {
		return err
	}
	return w.emit(cmdEnd)
}

// emit writes a command as it is.
func (w *writer) emit(kind uint16, attrs ...attr) error {
	w.buf = append(w.buf[:0], make([]byte, header)...)
	for _, a := range attrs {
		w.buf = a.appendTo(w.buf)
	}
	if len(w.buf) > maxCommand {
		return fmt.Errorf("%q has an extended attribute of about 64 KiB, which cannot be sent: remove it", attrs[0].value)
	}
	_, err := w.w.Write(seal(w.buf, kind))
	return err
}
