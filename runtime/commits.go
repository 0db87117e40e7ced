package runtime

import "context"

// Commits is a [Runtime] that makes images of containers.
type Commits interface {
	// CommitContainer makes an image of a container's files, without its mounts, and returns the image's id.
	CommitContainer(ctx context.Context, id string, c Commit) (string, error)
}

// Commit are the arguments of `docker commit`. All may be left out.
type Commit struct {
	Repository, Tag, Author, Message string
	// Changes are instructions of a Dockerfile, such as ENV A=b.
	Changes []string
	// Pause freezes the container meanwhile.
	Pause bool
}
