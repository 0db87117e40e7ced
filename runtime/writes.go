package runtime

import "context"

// Writes is a [Runtime] that can inspect the writable layer of a container.
type Writes interface {
	// WrittenFile returns the path of a file or symlink that a container has created or changed outside its mounts and
	// /run, or "" if there is none.
	WrittenFile(ctx context.Context, id string) (string, error)
}
