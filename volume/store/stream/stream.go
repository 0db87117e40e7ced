// Package stream is the form in which snapshots travel between machines: a head of ours, and then
// btrfs' stream of commands (https://btrfs.readthedocs.io/en/latest/dev/dev-send-stream.html).
//
// The commands are those of version 1, from the kernel ([WithNoCOW]) or from a comparison of two directories
// ([Difference]).
//
// A snapshot that was cut off can be continued: the receiver says how far it came ([Incoming.Part]), and
// the sender makes the same stream again and leaves out what was received ([Rest]). Callers are the
// stores that can send and receive snapshots.
package stream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/rundigitalplatform/rookery/volume"
)

// What is sent begins with a magic, the ID of the snapshot, and that of its base or as many dashes.
const (
	magic = "rookery-snapshot/1\n"
	// restMagic begins what comes after a [volume.Part]: after the base, there is the part's end.
	restMagic = "rookery-the-rest/1\n"
	restEnd   = "%016x%016x" // bytes and sum
)

var noBase = strings.Repeat("-", volume.IDLength)

// ErrCutOff is that a stream ended too early. What came before is good.
var ErrCutOff = errors.New("the stream is cut off")

// Whole sends a snapshot, with its head. r is the kernel's stream of it. An empty base: there is none.
func Whole(r io.Reader, snapshot, base string, w io.Writer) error {
	if base == "" {
		base = noBase
	}
	if _, err := io.WriteString(w, magic+snapshot+base); err != nil {
		return err
	}
	_, err := io.Copy(w, r)
	return err
}

// Incoming is a snapshot that is being received.
type Incoming struct {
	Snapshot volume.Snapshot
	Base     string      // the snapshot from which it is the difference; "": none
	After    volume.Part // what the receiver has already, and what is sent goes on from; Bytes 0: nothing
	// Own is set by a receiver whose directory has inodes in common with others, which are to keep them: Fill copies those
	// before it changes them. It has those with several names of which all are in the directory.
	Own map[uint64]bool
	// Await is for how many files Fill waits until their data is written, so that it returns their write errors. Fill
	// counts it down: if it is negative afterwards there were more, and only a sync tells how they fared.
	Await    int
	commands reader
}

// Open reads the head of a snapshot, and nothing after the snapshot will be read. It reads in small pieces: a
// connection wants a buffer around it.
func Open(r io.Reader) (*Incoming, error) {
	head := make([]byte, len(magic)+2*volume.IDLength)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, cutOff(err)
	}
	in, kind, ids := &Incoming{commands: reader{r: r}}, string(head[:len(magic)]), string(head[len(magic):])
	if kind != magic && kind != restMagic {
		return nil, errors.New("it is of another version, or no snapshot at all")
	}
	var err error
	if in.Snapshot, err = volume.ParseSnapshot(ids[:volume.IDLength]); err != nil {
		return nil, err
	}
	if in.Base = ids[volume.IDLength:]; in.Base == noBase {
		in.Base = ""
	} else if _, err := volume.ParseSnapshot(in.Base); err != nil {
		return nil, err
	}
	if kind == magic {
		return in, readKernelHead(r)
	}
	end := make([]byte, 32)
	if _, err := io.ReadFull(r, end); err != nil {
		return nil, cutOff(err)
	}
	in.After = volume.Part{Snapshot: in.Snapshot.ID, Base: in.Base}
	if _, err := fmt.Sscanf(string(end), restEnd, &in.After.Bytes, &in.After.Sum); err != nil || in.After.Bytes <= 0 {
		return nil, errStream
	}
	return in, nil
}

// Fill does in a directory what the stream says, and calls done after each command. If the stream ends too early or
// ctx ends, the error is [ErrCutOff], and the directory is what [Incoming.Part] says.
func (in *Incoming) Fill(ctx context.Context, dir string, done func() error) (err error) {
	t, err := openTree(dir, in.Own)
	if err != nil {
		return err
	}
	t.await = in.Await
	defer func() {
		err = errors.Join(err, t.close())
		in.Await = t.await
	}()
	if in.After.Bytes > 0 { // the first command is sent again: it says whose snapshot it is
		c, err := in.commands.next()
		if err == nil {
			err = t.do(c)
		}
		in.commands.position = position{in.After.Bytes, in.After.Sum}
		if err != nil {
			return err
		}
	}
	for {
		if ctx.Err() != nil {
			return cutOff(ctx.Err())
		}
		c, err := in.commands.next()
		if err != nil || c.kind == cmdEnd {
			return err
		}
		if err := t.do(c); err != nil {
			return fmt.Errorf("command %d on %q: %w", c.kind, c.text(attrPath), err)
		}
		if err := done(); err != nil {
			return err
		}
	}
}

// Part is what Fill has done so far.
func (in *Incoming) Part() volume.Part {
	return volume.Part{Snapshot: in.Snapshot.ID, Base: in.Base, Bytes: in.commands.bytes, Sum: in.commands.sum}
}

// Skip reads the stream to its end.
func (in *Incoming) Skip() error {
	for {
		if c, err := in.commands.next(); err != nil || c.kind == cmdEnd {
			return err
		}
	}
}

// Rest sends what comes after a part, with its head. r is the kernel's stream of the whole snapshot. If that does
// not begin with the part, the error is [volume.ErrOtherPart], and nothing is written. skipped is called for each command of the part.
func Rest(r io.Reader, part volume.Part, w io.Writer, skipped func(bytes int)) error {
	if err := readKernelHead(r); err != nil {
		return err
	}
	commands := reader{r: r}
	var first []byte
	for commands.bytes < part.Bytes {
		command, err := commands.raw()
		if errors.Is(err, ErrCutOff) {
			return fmt.Errorf("%w: it is longer than all", volume.ErrOtherPart)
		}
		if err != nil {
			return err
		}
		if first == nil {
			first = append(first, command...)
		}
		commands.pass(command)
		skipped(len(command))
	}
	if commands.position != (position{part.Bytes, part.Sum}) {
		return volume.ErrOtherPart
	}
	base := part.Base
	if base == "" {
		base = noBase
	}
	if _, err := fmt.Fprintf(w, restMagic+part.Snapshot+base+restEnd+"%s", part.Bytes, part.Sum, first); err != nil {
		return err
	}
	_, err := io.Copy(w, r)
	return err
}
