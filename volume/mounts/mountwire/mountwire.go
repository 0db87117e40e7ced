// Package mountwire is what rookery and the program for mounts (cmd/mount) both know: how that is started, and the
// frames of a session. The daemon passes frames on without reading their payload. See docs/design/mounts.md.
package mountwire

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/seal"
)

const (
	// Protocol is what the HTTP request is upgraded to.
	Protocol = "rookery-mount/1"
	// PeerParameter in its query has [Job.Peer].
	PeerParameter = "folder-on"
	// Beat is how often each end of a session shows that it lives.
	Beat = time.Second

	header   = 5       // the kind, and the length of the payload
	maxFrame = 2 << 20 // the largest read or write, and its paths
)

// Job is what to mount. The program reads it as JSON from its standard input.
type Job struct {
	Servers       []string // https://HOST:PORT of peers, tried in turn
	Route         string   // path and query
	ServerName    string   // in their certificates; "": the host
	Insecure      bool     // their certificates are not checked
	CA, Cert, Key []byte   // PEM
	Token         string
	Peer          string // whose live folder this is; "": it is none
	File          string // the one file of the volume that is mounted, on a file; "": all are

	Source, Dir                      string // as in the table of mounts
	Shown                            string // Source for a person; may be empty
	ReadOnly, AllowOther, Foreground bool

	// Seal, if set, is all of a job for `mount keep`: seal this when the connection ends. It replaces the connection's
	// earlier point, and a zero one withdraws that.
	Seal *seal.Point `json:",omitempty"`
	// Watch, if set, is all of such a job too, and the Dir of a folder's mount. Once the connection has ended, and until
	// another asks the same, the folder loses its bind mount if another peer serves the volume.
	Watch string `json:",omitempty"`
}

// The kinds of frames. Requests are answered in their order.
const (
	Query  byte = iota // a request that changes no file
	Change             // any other request
	Reply
	Alive
	// Ended is the last frame, with the reason as text. No request that is still unanswered was carried out.
	Ended
	// Leaving is Ended for a handover or an orderly stop: the volume goes on with all that was written.
	Leaving
)

// Frame is a message with its header.
type Frame []byte

// Kind is one of the constants.
func (f Frame) Kind() byte { return f[0] }

// Payload shares the frame's memory.
func (f Frame) Payload() []byte { return f[header:] }

// Make returns a frame whose payload is the parts. It reuses buf, which may be nil.
func Make(buf Frame, kind byte, parts ...[]byte) Frame {
	f := append(buf[:0], kind, 0, 0, 0, 0)
	for _, part := range parts {
		f = append(f, part...)
	}
	binary.BigEndian.PutUint32(f[1:], uint32(len(f)-header))
	return f
}

// Read returns the next frame. It reuses buf, which may be nil.
func Read(buf Frame, r io.Reader) (Frame, error) {
	f := slices.Grow(buf[:0], header)[:header]
	if _, err := io.ReadFull(r, f); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(f[1:])
	if size > maxFrame {
		return nil, fmt.Errorf("a frame of %d bytes is too large", size)
	}
	f = slices.Grow(f, int(size))[:header+size]
	_, err := io.ReadFull(r, f.Payload())
	return f, err
}
