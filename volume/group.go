package volume

import "context"

// GroupSnapshotter is a [Snapshotter] that can take snapshots of several volumes at one moment, as a database
// needs whose data and write-ahead log are in two volumes.
type GroupSnapshotter interface {
	Snapshotter
	// SnapshotAll keeps the files of volumes as they all are at one moment, and returns a snapshot for each name,
	// in the order of names. For a volume that has not changed, that is its newest snapshot. If none has changed,
	// nothing is written and no pod is frozen. With one name it is Snapshot.
	//
	// It counts as a call for each of the volumes. If one has no files here, the error is [ErrMissing] and no
	// snapshot is taken. After other errors or a crash, some of the volumes may have a new snapshot: only those
	// that one call has returned are known to belong together.
	SnapshotAll(ctx context.Context, names []string) ([]Snapshot, error)
}
