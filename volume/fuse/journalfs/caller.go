package journalfs

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// A caller is the ID of a thread that waits for the reply to a request. Requests carry too little about it.
type caller uint32

// status returns the fields of the thread's status in /proc. There are none for a thread in a PID namespace that is not visible.
func (c caller) status() map[string][]string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", c))
	fields := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		key, values, _ := strings.Cut(line, ":")
		fields[key] = strings.Fields(values)
	}
	return fields
}

// hasBit reports whether a field of the status, a hexadecimal mask, has a bit.
func hasBit(field []string, bit int) bool {
	mask, _ := strconv.ParseUint(strings.Join(field, ""), 16, 64) // 0 if the field is missing
	return mask&(1<<bit) != 0
}

// killed reports whether the thread has a fatal signal. The kernel turns each fatal signal into SIGKILL.
func (c caller) killed() bool { return hasBit(c.status()["SigPnd"], int(unix.SIGKILL)-1) }

// maySetGroupID reports whether the thread is in a group or has CAP_FSETID.
func (c caller) maySetGroupID(gid uint32) bool {
	const fsgid = 3 // after the real, the effective and the saved ID
	status := c.status()
	groups := slices.Concat(status["Groups"], status["Gid"][min(fsgid, len(status["Gid"])):])
	return slices.Contains(groups, strconv.FormatUint(uint64(gid), 10)) || hasBit(status["CapEff"], unix.CAP_FSETID)
}

// withOwner runs do with the caller's fsuid and fsgid. It keeps root's capabilities: the kernel has checked the caller.
func withOwner(owner fuse.Owner, do func() error) error {
	if owner == (fuse.Owner{}) {
		return do()
	}
	const noSetuidFixup = 1 << 2 // of linux/securebits.h
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_SECUREBITS, noSetuidFixup, 0, 0, 0); err != nil {
		return err
	}
	gid, _ := unix.SetfsgidRetGid(int(owner.Gid)) // these calls have no error
	uid, _ := unix.SetfsuidRetUid(int(owner.Uid))
	defer func() {
		_, _ = unix.SetfsuidRetUid(uid)
		_, _ = unix.SetfsgidRetGid(gid)
	}()
	return do()
}
