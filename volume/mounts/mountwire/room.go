package mountwire

// Room is what `mount measure` prints of a source and a target, in bytes.
type Room struct {
	Needed int64 `json:"needed"` // by how much the target grows if it is made equal; it may be negative
	Held   int64 `json:"held"`   // by the target's files now
	Free   int64 `json:"free"`   // what a copy may take of the target's disk
}

// Progress is what `mount move` prints after a batch.
type Progress string

// The outcomes of a batch.
const (
	More   Progress = "more"    // the source has further files
	Done   Progress = "done"    // it is empty
	NoRoom Progress = "no room" // nothing was moved, because the target's disk is full
)
