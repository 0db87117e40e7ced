// Package thread runs a function with namespaces, mounts or a root directory that the rest of the process does not see.
package thread

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Run calls do on a thread that ends with it, so do may change the thread. A child's parent-death signal is
// tied to that thread, too.
func Run(do func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			done <- do()
			return
		}
		// The main thread never ends, and /proc/self shows its mounts. While it is held, the next one is another.
		defer runtime.UnlockOSThread()
		done <- Run(do)
	}()
	return <-done
}

// UnshareMounts gives a thread of [Run] a mount namespace, which ends with it and its children. It needs root.
func UnshareMounts() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	return unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
}
