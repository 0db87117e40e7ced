package podoptions

// Sandbox are options for the namespaces that a pod's containers share.
type Sandbox struct {
	// Sysctls may be any that the kernel keeps for each namespace. They override those of the security context.
	Sysctls map[string]string `json:"sysctls,omitempty"`
	// HostUTS gives the pod the machine's host name.
	HostUTS bool `json:"hostUTS,omitempty"`
}

// DockerShmSize is the size of /dev/shm in Docker, in bytes. That of a pod in Podman is a little smaller.
const DockerShmSize = 64 << 20

// Process are options for how a container's process is started.
type Process struct {
	// Docker selects Docker's defaults where Kubernetes' or Podman's differ: the environment has only the variables of
	// the image and the container, root has AUDIT_WRITE and MKNOD, a user with an explicit group is not in the groups
	// that the image lists for it, /etc/passwd stays as it is, ShmSize is [DockerShmSize], and an exec may carry [Exec].
	Docker bool `json:"docker,omitempty"`
	// RawSockets gives root NET_RAW, unless the container drops it. Unlike capabilities.add it gives other users nothing.
	RawSockets bool `json:"rawSockets,omitempty"`

	// User is USER or USER:GROUP, each a name of the image or a number. It excludes runAsUser and runAsGroup.
	User string `json:"user,omitempty"`
	// Groups are supplementary groups, each a name of the image or a number.
	Groups []string `json:"groups,omitempty"`
	// Umask is in octal.
	Umask string `json:"umask,omitempty"`

	// NoEntrypoint leaves out the image's entrypoint: a container without a command runs its args, or the image's CMD.
	NoEntrypoint bool `json:"noEntrypoint,omitempty"`
	// Init runs the command under an init process, which forwards signals and reaps orphans.
	Init bool `json:"init,omitempty"`
	// StopSignal is a name such as SIGQUIT or QUIT, or a number.
	StopSignal string `json:"stopSignal,omitempty"`

	// ShmSize gives the container a /dev/shm of its own of so many bytes, unless something else is mounted there.
	ShmSize int64 `json:"shmSize,omitempty"`
	// Tmpfs are mount options by absolute path, such as "size=64m,mode=1777,exec" or ""; see [ParseTmpfs].
	Tmpfs map[string]string `json:"tmpfs,omitempty"`

	// Devices are device files of the machine. Any number of containers may have the same.
	Devices []Device `json:"devices,omitempty"`
	// CDIDevices are names of the Container Device Interface, such as nvidia.com/gpu=all.
	CDIDevices []string `json:"cdiDevices,omitempty"`
	// DeviceRules allow device numbers, such as "c 189:* rwm"; see [ParseDeviceRule].
	DeviceRules []string `json:"deviceRules,omitempty"`

	// Seccomp is the text of a seccomp profile in Docker's format, in place of the engine's.
	Seccomp string `json:"seccomp,omitempty"`
	// UnmaskPaths leaves nothing of /proc and /sys masked.
	UnmaskPaths bool `json:"unmaskPaths,omitempty"`
	// HostCgroups shares the machine's cgroup namespace.
	HostCgroups bool `json:"hostCgroups,omitempty"`

	Limits
}

// Limits are the bounds of a container that its resources cannot express.
type Limits struct {
	// Ulimits are by the name that ulimit and Docker have for them, such as nofile.
	Ulimits map[string]Ulimit `json:"ulimits,omitempty"`
	// PidsLimit bounds processes and threads. It cannot raise the peer's own limit.
	PidsLimit int64 `json:"pidsLimit,omitempty"`
	// CPUSet lists the CPUs that the container may run on, such as "0-2,5".
	CPUSet string `json:"cpuset,omitempty"`
	// Swap is how many bytes may be swapped out beyond the memory limit; -1: any number.
	Swap int64 `json:"swap,omitempty"`
	// OOMScoreAdj, from -1000 to 1000, replaces that of the pod's QoS class.
	OOMScoreAdj *int `json:"oomScoreAdj,omitempty"`
}

// Ulimit is a resource limit of setrlimit(2); -1 is unlimited.
type Ulimit struct {
	Soft int64 `json:"soft"`
	Hard int64 `json:"hard"`
}

// Device is a device file of the machine, or a directory of such.
type Device struct {
	Path        string `json:"path"`
	Target      string `json:"target,omitempty"`      // in the container; empty: Path
	Permissions string `json:"permissions,omitempty"` // letters of "rwm"; empty: all
}
