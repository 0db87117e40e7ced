// Package system is what a peer asks its kernel about the machine: its boot, its clock, its size and the room on its
// disks. [Linux] answers for this machine; a simulated one has its own answers.
package system

import (
	"context"
	"time"
)

// System is a machine. Its methods may be called concurrently, and only WatchClock blocks.
type System interface {
	// Boot identifies the boot of the kernel; "": that is not known.
	Boot() string
	// Uptime is the time since that boot, by a clock that nobody sets.
	Uptime() time.Duration
	// WatchClock calls set each time that the clock was set, until ctx ends.
	WatchClock(ctx context.Context, set func()) error
	// Size is the number of processors, and the bytes of memory.
	Size() (cpus int, memory int64)
	// Space measures the file system that dir is on, or will be.
	Space(dir string) (Space, error)
}

// Space is the room on a file system, in bytes.
type Space struct {
	Size int64
	Free int64 // for users other than root
}

// OrLinux returns s, or [Linux] if s is nil.
func OrLinux(s System) System {
	if s == nil {
		return Linux{}
	}
	return s
}
