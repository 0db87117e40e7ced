// Package tail keeps the end of a text of any length in bounded memory. Package node uses it for the last lines of
// crashed containers, a report for logs.
package tail

import (
	"bytes"
	"strings"
)

// Buffer is an io.Writer that keeps the last Max bytes.
type Buffer struct {
	Max  int
	data []byte
}

// Write never fails.
func (b *Buffer) Write(p []byte) (int, error) {
	keep := b.Max + 1 // the byte before tells whether a line begins
	b.data = append(b.data, p[max(len(p)-keep, 0):]...)
	if len(b.data) > 2*keep {
		b.data = append(b.data[:0], b.data[len(b.data)-keep:]...)
	}
	return len(p), nil
}

// String is valid UTF-8 of Max bytes at most. It begins with a whole line, unless the last one alone is too long.
func (b *Buffer) String() string {
	data := b.data
	if len(data) > b.Max {
		data = data[len(data)-b.Max-1:]
		data = data[max(bytes.IndexByte(data[:len(data)-1], '\n'), 0)+1:]
	}
	return strings.ToValidUTF8(string(data), "?")
}
