package dirsync

import (
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/fuse/remotefs"
)

// What lets a program run with more than its caller's rights.
const setID, capabilities = unix.S_ISUID | unix.S_ISGID, "security.capability"

// isDevice is false for a whiteout of overlayfs, which opens nothing.
func (e *entry) isDevice() bool {
	return e.kind() == unix.S_IFBLK || e.kind() == unix.S_IFCHR && e.device() != 0
}

// xattrs are those that a copy gets.
func (e *entry) xattrs() (map[string]string, error) {
	all, err := remotefs.Xattrs(beneath.Self(e.fd))
	if e.unprivileged {
		delete(all, capabilities)
	}
	return all, err
}

// dropPrivileges keeps a container's devices and privileged programs off the machine's disk, where they would work. Those
// that dir has already are the user's, and stay as they are. done: nothing is left to copy.
func (m *mirror) dropPrivileges(from, dir *entry, name string) (done bool, _ error) {
	if from.isDevice() {
		return true, nil
	} else if from.kind() != unix.S_IFREG {
		return false, nil
	}
	xattrs, err := from.xattrs()
	if _, capable := xattrs[capabilities]; err == nil && (capable || from.Mode&setID != 0) {
		err = dir.with(name, func(to *entry) (err error) {
			if done, err = sameMeta(from, to); done && err == nil {
				done, err = m.equal(from, to)
			}
			return err
		})
	}
	from.Mode, from.unprivileged = from.Mode&^setID, true
	return done, err
}
