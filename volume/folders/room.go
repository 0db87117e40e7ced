package folders

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/docker/go-units"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// noRoom is that a release does not fit on the folder's disk. Nothing was copied, and only the user can change that.
type noRoom struct {
	mountwire.Room
	instead string // what else the user can do, or why the files cannot be moved; it may be ""
}

func (e noRoom) Error() string {
	return fmt.Sprintf("it needs %s of room on its disk, which has %s: free %s there%s",
		size(e.Needed), size(e.Free), size(e.Needed-e.Free), e.instead)
}

// moveHere is for a folder whose volume has its primary on another peer.
const moveHere = "; or, if this machine has a copy of its volume, bring that here with `rookery volumes move`"

func (e noRoom) or(instead string) noRoom {
	e.instead = instead
	return e
}

func lacksRoom(err error) bool { return errors.As(err, new(noRoom)) }

func size(bytes int64) string { return units.BytesSize(float64(bytes)) }

// checkRoom fails with [noRoom] unless a copy of the volume fits into the directory's own files.
func (d directory) checkRoom(ctx context.Context, volume, files *os.File) error {
	room, err := d.trees.measure(ctx, volume, files)
	if err == nil && room.Needed > room.Free {
		return noRoom{Room: room}
	}
	return err
}
