package journal

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Kind is what a [Frame] has. A running journal process and a mirror's files may be of an earlier version than the
// daemon, so a kind never changes.
type Kind byte

// The kinds, and their payloads.
const (
	KindChange  Kind = iota + 1 // see [ParseChange]
	KindBarrier                 // a number: a sync waits for all that came before
	KindConfirm                 // the number of a barrier: all that came before it is on the mirror's disk
	KindMark                    // [Heads] as JSON: what follows was written after these snapshots
	KindHeld                    // the number of a hold: no change follows until it ends
	KindOrder                   // the daemon's word to the gate
	KindMessage                 // a request or a reply, as JSON
	KindRefusal                 // text: why a mirror ends a session
)

// Frame is the length of its payload in four bytes, its [Kind], and the payload.
type Frame []byte

const (
	headerSize = 5
	// maxPayload leaves room for the largest write, or for two very deep paths.
	maxPayload = 8 << 20
)

// NewFrame is one with a payload.
func NewFrame(kind Kind, payload []byte) Frame {
	return sealed(append(Frame{0, 0, 0, 0, byte(kind)}, payload...), 0)
}

// Numbered is a frame with a number.
func Numbered(kind Kind, n uint64) Frame { return NewFrame(kind, binary.AppendUvarint(nil, n)) }

// JSON is a frame with a value.
func JSON(kind Kind, v any) (Frame, error) {
	payload, err := json.Marshal(v)
	return NewFrame(kind, payload), err
}

// sealed writes the length of the frame that begins at start and ends with the slice.
func sealed(b []byte, start int) []byte {
	binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start-headerSize))
	return b
}

// Kind says what the payload is.
func (f Frame) Kind() Kind { return Kind(f[headerSize-1]) }

// Payload is a part of the frame.
func (f Frame) Payload() []byte { return f[headerSize:] }

// Number is that of a [Numbered] frame.
func (f Frame) Number() uint64 {
	n, _ := binary.Uvarint(f.Payload()) // no barrier and no hold has 0
	return n
}

// Refusal is the error of a frame that ends a session.
func Refusal(f Frame) error {
	if f.Kind() == KindRefusal {
		return errors.New(string(f.Payload()))
	}
	return fmt.Errorf("a frame of kind %d is out of place in the journal", f.Kind())
}

// Reader reads frames.
type Reader struct {
	in    *bufio.Reader
	frame Frame
}

// readAhead is how many bytes a [Reader] takes at once: the changes of several transactions.
const readAhead = 128 << 10

// NewReader reads ahead in a stream.
func NewReader(in io.Reader) *Reader { return &Reader{in: bufio.NewReaderSize(in, readAhead)} }

// SizeError is that a frame is longer than any that is written.
type SizeError int

func (e SizeError) Error() string { return fmt.Sprintf("a frame of the journal has %d bytes", int(e)) }

// Next returns a frame, which is valid until the next call.
func (r *Reader) Next() (Frame, error) {
	header, err := r.in.Peek(headerSize)
	if err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(header)
	if size > maxPayload {
		return nil, SizeError(size)
	}
	r.frame = slices.Grow(r.frame[:0], headerSize+int(size))[:headerSize+size]
	_, err = io.ReadFull(r.in, r.frame)
	return r.frame, err
}

// Message reads a frame of [JSON] into v.
func (r *Reader) Message(v any) error {
	f, err := r.Next()
	if err != nil {
		return err
	} else if f.Kind() != KindMessage {
		return fmt.Errorf("a frame of kind %d has come in place of a message", f.Kind())
	}
	return json.Unmarshal(f.Payload(), v)
}

// More tells whether Next would return without waiting.
func (r *Reader) More() bool {
	if r.in.Buffered() < headerSize {
		return false
	}
	header, _ := r.in.Peek(headerSize) // it is there
	return uint64(r.in.Buffered()-headerSize) >= uint64(binary.LittleEndian.Uint32(header))
}
