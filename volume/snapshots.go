package volume

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"
)

// Snapshotter is a [Store] whose volumes can be copied to other machines while pods write to them.
// A volume may have files, snapshots, or both: List names all of them, Path is [ErrMissing] for one
// that has only snapshots, and Remove deletes the snapshots, too.
//
// Send and Receive take long: Snapshot, Snapshots and Create work beside them for the same volume.
type Snapshotter interface {
	Store
	// Snapshot keeps the files as they are now, all at the same moment. If nothing has changed since the newest snapshot, that one is returned.
	Snapshot(ctx context.Context, name string) (Snapshot, error)
	// Snapshots are those of a volume, taken here or received, oldest first. A volume that is not here has none.
	Snapshots(name string) ([]Snapshot, error)
	// Send writes a snapshot, as the difference from the snapshot base, which the receiver has. "": all of it.
	Send(ctx context.Context, name, snapshot, base string, w io.Writer) error
	// Receive takes what Send wrote, here or on another machine, and reads nothing after it. When it returns, the
	// snapshot is on the disk. A stream that is cut off or damaged leaves no snapshot behind, but may leave a [Part].
	Receive(ctx context.Context, name string, r io.Reader) (Snapshot, error)
	// Part is what there is of a large snapshot whose stream was cut off, also after a crash; nil: nothing. It is deleted
	// when the volume receives another snapshot, or is restored.
	Part(name string) (*Part, error)
	// SendRest is Send without the part that the receiver has. If that cannot be continued, the error is [ErrOtherPart],
	// and nothing was written. Before anything is, the part is read once more; skipped is called for every few of its bytes.
	SendRest(ctx context.Context, name string, part Part, w io.Writer, skipped func(bytes int)) error
	// Restore makes the volume's files what they were in the snapshot; they need not exist yet. No pod may have them mounted.
	Restore(ctx context.Context, name, snapshot string) error
	// Clone gives a volume a snapshot that another one has. Its data is not copied, and stays when the other volume goes. Idempotent.
	Clone(ctx context.Context, name, from, snapshot string) error
	// Retire deletes the files and keeps the snapshots: the volume lives on another machine now. Idempotent.
	Retire(ctx context.Context, name string) error
	// Forget deletes a snapshot. Idempotent.
	Forget(ctx context.Context, name, snapshot string) error
}

// ErrNoSnapshot is that a volume does not have a snapshot on this machine. If Receive returns it, it is the base that is missing.
var ErrNoSnapshot = errors.New("this machine does not have the snapshot")

// ErrOtherPart is that what a receiver has of a snapshot is not how its stream begins here.
var ErrOtherPart = errors.New("the part that was received is of another stream")

// Part is the beginning of a snapshot.
type Part struct {
	Snapshot string // its ID
	Base     string // the snapshot from which it is the difference; "": none
	Bytes    int64  // of the stream, up to the end of a command
	Sum      uint64 // of these
}

// Snapshot is a volume as it was at a moment. It is the same on all machines that have it.
type Snapshot struct {
	ID    string    // the time and a random part; valid as the name of a file. IDs of a volume sort by time
	Taken time.Time // by the clock of the machine that took it, in milliseconds
}

const (
	idTime   = "20060102-150405.000"
	idRandom = 4 // bytes
	// IDLength is that of every snapshot's ID.
	IDLength = len(idTime) + 1 + 2*idRandom
)

// NewSnapshot names one that is taken now. It is later than the newest that the volume has, also if
// the clock is not: the machine may have booted in 1970, or the volume come from one that is ahead.
func NewSnapshot(now time.Time, newest Snapshot) Snapshot {
	taken := now.UTC().Truncate(time.Millisecond)
	if !taken.After(newest.Taken) {
		taken = newest.Taken.Add(time.Millisecond)
	}
	random := make([]byte, idRandom)
	_, _ = rand.Read(random) // it never fails
	return Snapshot{ID: taken.Format(idTime) + "-" + hex.EncodeToString(random), Taken: taken}
}

// ParseSnapshot is the snapshot with an ID, which may come from anywhere: what is accepted has
// digits, letters, dots and dashes, in the only way that [NewSnapshot] writes them.
func ParseSnapshot(id string) (Snapshot, error) {
	if len(id) == IDLength {
		taken, err := time.Parse(idTime, id[:len(idTime)])
		random, err2 := hex.DecodeString(id[len(idTime)+1:])
		if err == nil && err2 == nil && id == taken.Format(idTime)+"-"+hex.EncodeToString(random) {
			return Snapshot{ID: id, Taken: taken}, nil
		}
	}
	return Snapshot{}, fmt.Errorf("%q is not a snapshot ID", id)
}
