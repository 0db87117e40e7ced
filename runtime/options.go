package runtime

import (
	"errors"
	"fmt"
)

// Options are the parts of a [ContainerSpec] that Docker's users ask for, and Kubernetes has no field for. The zero
// value changes nothing.
type Options struct {
	// UnsetEnv are variables of the engine or the image that the container does not get. Env may set them again.
	UnsetEnv []string
	// GroupNames are supplementary groups beside Security.Groups: names of the image, or numbers.
	GroupNames []string
	// KeepPasswd: a user that the image does not list is not added to /etc/passwd.
	KeepPasswd bool
	Umask      string // in octal; empty: the engine's
	// Init runs the command under an init process. The container must have a PID namespace of its own.
	Init  bool
	Tmpfs []Tmpfs

	SharedDevices []Device
	CDIDevices    []string // such as nvidia.com/gpu=all
	DeviceRules   []DeviceRule

	SeccompText string // a profile, in place of Security.SeccompProfile
	HostCgroups bool   // the machine's cgroup namespace

	Ulimits   []Ulimit
	PidsLimit int64  // it cannot raise the runtime's own; 0: that one
	CPUSet    string // such as "0-2,5"; empty: all
	Swap      int64  // bytes beyond Resources.MemoryLimit; -1: unlimited
}

// Tmpfs is an empty file system in memory, which lasts for one run of the container.
type Tmpfs struct {
	Target                    string
	ReadOnly, Exec, SUID, Dev bool
	Data                      []string // options of tmpfs(5), as KEY=VALUE
}

// Device is a device file of the machine, a link to one, or a directory of such.
type Device struct {
	Source, Target string // absolute; Target has no colon
	Permissions    string // letters of "rwm"
}

// DeviceRule allows access to devices by their numbers.
type DeviceRule struct {
	Type         string // "c", "b", or "a" for both
	Major, Minor *int64 // nil: any
	Access       string // letters of "rwm"
}

// Ulimit is a resource limit of setrlimit(2); -1 is unlimited.
type Ulimit struct {
	Name       string // in lower case and without RLIMIT_
	Soft, Hard int64
}

// ExecUser is who a command runs as, in place of the container's user.
type ExecUser struct {
	// Name is USER or USER:GROUP, each a number or a name in the container's /etc/passwd or /etc/group.
	Name string
	// Groups are supplementary groups, by name or number. Without GROUP, those that list the user come on top.
	Groups []string
	// NonRoot refuses a user whose ID is 0, with [ErrRoot].
	NonRoot bool
}

// ErrRoot says that a command was not run, because it would have run as root.
var ErrRoot = errors.New("the container must not run anything as root (runAsNonRoot)")

// Check is an error if the user, whose ID is uid, must not run a command.
func (u ExecUser) Check(uid int64) error {
	if u.NonRoot && uid == 0 {
		return fmt.Errorf("user %q: %w", u.Name, ErrRoot)
	}
	return nil
}
