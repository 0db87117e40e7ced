package bindmount

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/seal"
)

// Revoker takes bind mounts away. A working directory stays in its mount, so that is made read-only, and nothing can be
// opened in it for as long as this process lives. Its methods may be called concurrently.
type Revoker struct {
	Log *slog.Logger

	start  sync.Once
	group  int // of fanotify
	failed error
}

// Hide has the folder and its copies show their FUSE mounts again. Open files stay as they are, and so do pods' mounts.
func (r *Revoker) Hide(a *Anchor) error { return r.revokeAll(a, true) }

// Recall takes all mounts of the volume away, so no pod may have one, but see [Anchor.WithoutPods]. It fails with [InUse]
// while a process has a file open; as a rule it has then changed nothing. After it has succeeded, nobody can read or
// write through them.
func (r *Revoker) Recall(a *Anchor) error {
	_, err := r.recall(a, slices.Clone)
	return err
}

// EndWrites is [Revoker.Recall] that lets readers keep their open files, and tells whether there are any.
func (r *Revoker) EndWrites(a *Anchor) (read bool, _ error) { return r.recall(a, InUse.Writers) }

func (r *Revoker) recall(a *Anchor, blocking func(InUse) InUse) (used bool, _ error) {
	users, err := a.users(false)
	if err == nil && len(blocking(users)) == 0 {
		// A namespace that is made meanwhile may copy a mount before that is revoked. The second round finds it.
		if err = errors.Join(r.revokeAll(a, false), r.revokeAll(a, false)); err == nil {
			users, err = a.users(true)
		}
	}
	if in := blocking(users); len(in) > 0 {
		return true, in
	}
	return len(users) > 0, err
}

func (r *Revoker) revokeAll(a *Anchor, hide bool) error {
	return inNamespaces(func(table []*mountinfo.Info) (failed error) {
		for _, m := range table {
			if a.isShield(table, m) {
				failed = errors.Join(failed, removeShield(m))
			}
		}
		for _, m := range slices.Backward(table) { // inner mounts first
			if !a.isCopy(m) || hide && !isStacked(table, m) {
				continue
			}
			if err := r.revoke(m, isStacked(table, m), hide); err != nil {
				failed = errors.Join(failed, fmt.Errorf("unmount %s: %w", m.Mountpoint, err))
			}
		}
		return failed
	})
}

var errWritten = errors.New("a file is open for writing, perhaps by a loop device or the NFS server")

// revoke runs on a thread of [inNamespaces]. A mount without FUSE below it is sealed, or it would leave an empty directory.
func (r *Revoker) revoke(m *mountinfo.Info, stacked, force bool) error {
	fd, x, err := openMount(m.Mountpoint)
	if isUnreachable(err) {
		return nil
	} else if err != nil {
		return err
	}
	defer unix.Close(fd)
	if x.Mnt_id != uint64(m.ID) {
		return nil // another mount hides it, such as its seal
	}
	// The kernel refuses this while a file is open for writing, so no writer is overlooked.
	switch err := setPrivate(fd, unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); {
	case err == unix.EBUSY && !force:
		return errWritten
	case err != nil && err != unix.EBUSY:
		return err
	}
	path := pathOf(fd)
	defer r.denyOpens(path)
	if stacked && unix.Unmount(path, unix.MNT_DETACH) == nil { // a user namespace locks its mounts together
		return nil
	}
	return seal.Mount("self/root/dev/fuse", "rookery", path, int(x.Mode&unix.S_IFMT))
}

// denyOpens only warns of a failure, since some kernels lack fanotify's permission events.
func (r *Revoker) denyOpens(mount string) {
	r.start.Do(func() {
		r.group, r.failed = unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK,
			unix.O_RDONLY|unix.O_LARGEFILE|unix.O_NONBLOCK|unix.O_CLOEXEC)
		if r.failed == nil {
			go r.deny(os.NewFile(uintptr(r.group), "fanotify"))
		}
	})
	err := r.failed
	if err == nil {
		err = unix.FanotifyMark(r.group, unix.FAN_MARK_ADD|unix.FAN_MARK_MOUNT, unix.FAN_OPEN_PERM|unix.FAN_ONDIR,
			unix.AT_FDCWD, mount)
	}
	if err != nil {
		r.Log.Warn("a shell that is in a live folder can still read its former files", "err", err)
	}
}

// deny refuses each open. The kernel itself refuses one whose event cannot be read.
func (r *Revoker) deny(group *os.File) {
	for {
		var event unix.FanotifyEventMetadata
		err := binary.Read(group, binary.NativeEndian, &event)
		if err == nil && event.Fd >= 0 {
			answer := unix.FanotifyResponse{Fd: event.Fd, Response: unix.FAN_DENY}
			err = errors.Join(binary.Write(group, binary.NativeEndian, answer), unix.Close(int(event.Fd)))
		}
		if err != nil {
			r.Log.Debug("an open in a folder's former mount was not answered", "err", err)
		}
	}
}
