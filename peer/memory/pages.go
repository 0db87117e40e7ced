package memory

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ForgetProgram gives up the pages of the program's own code and constants, of which
// a start or a burst touches far more than a peer at rest: 80 MB against 40. They stay
// in the page cache as long as nobody else wants the memory, and are mapped again when
// they are touched.
func ForgetProgram() error { return forget(false) }

// ForgetFiles gives up the pages of all files that this process has mapped to read, such as a log. Failures are told by
// who calls [Bound].
func ForgetFiles() { _ = forget(true) }

// forget gives up the pages of the program that are mapped to read, and with others those of all other files.
func forget(others bool) error {
	self, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("find this program's pages: %w", err)
	}
	for line := range strings.Lines(string(maps)) {
		// 00400000-02a54000 r-xp 00000000 fe:00 9978153    /usr/local/bin/rookery
		fields := strings.Fields(line)
		if len(fields) < 6 || !strings.HasPrefix(fields[1], "r-") || !filepath.IsAbs(fields[5]) {
			continue // what can be written exists only here
		}
		if fields[1] == "r--p" && dynamic() {
			continue // so does what the dynamic linker has written, before it protected it
		}
		program := strings.HasSuffix(fields[1], "p") && strings.HasSuffix(line, " "+self+"\n")
		if !program && !others {
			continue
		}
		var from, to uintptr
		if _, err := fmt.Sscanf(fields[0], "%x-%x", &from, &to); err != nil {
			return fmt.Errorf("read /proc/self/maps: %q: %w", line, err)
		}
		if err := giveUp(madvise, from, to, !program); err != nil {
			return fmt.Errorf("give up the pages of %s: %w", fields[5], err)
		}
	}
	return nil
}

// dynamic tells whether this program may have been loaded by a dynamic linker, as one that was built with cgo is.
func dynamic() bool {
	const atBase = 7 // where that linker is, see getauxval(3)
	vector, err := unix.Auxv()
	return err != nil || !slices.Contains(vector, [2]uintptr{atBase, 0})
}

// giveUp drops the pages of a mapping. Any but the program's may have moved since it was found, as the log's does when
// it grows. Other memory may be in its place by now, which MADV_DONTNEED would clear. MADV_PAGEOUT loses nothing;
// before Linux 5.4, which lacks it, such pages stay.
func giveUp(advise func(from, to uintptr, advice int) unix.Errno, from, to uintptr, movable bool) error {
	advice := unix.MADV_DONTNEED
	if movable {
		advice = unix.MADV_PAGEOUT
	}
	switch errno := advise(from, to, advice); errno {
	case 0, unix.ENOMEM, unix.EINVAL: // ENOMEM: it is gone; EINVAL: the advice is unknown, or the pages are locked
		return nil
	default:
		return errno
	}
}

func madvise(from, to uintptr, advice int) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_MADVISE, from, to-from, uintptr(advice))
	return errno
}
