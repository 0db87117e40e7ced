package sim

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/test/sim/internal/syncs"
)

// nobody is the user that a run becomes if it was started as root.
const nobody = 65534

// confine gives up root and real sockets, so that a peer cannot touch the real machine where the seam has a gap.
func confine(dir string) error {
	if os.Geteuid() == 0 {
		err := errors.Join(os.Chown(dir, nobody, nobody), syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody),
			unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)) // a change of user resets it
		if err != nil {
			return fmt.Errorf("give up root: %w", err)
		}
	}
	if err := os.Mkdir(string(syncedIn(dir)), 0o700); err != nil {
		return err
	}
	return syncs.Trap(os.NewFile(3, "the first of ExtraFiles"))
}
