package podman

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

// podmanUlimit is Podman's default for open files and for processes.
const podmanUlimit = 1 << 20

// fitUlimits refuses a ulimit that this machine cannot grant, of which the OCI runtime would say no more than "operation
// not permitted". The kernel knows no unlimited number of open files: that becomes the most that there can be.
func (m machine) fitUlimits(c *runtime.ContainerSpec) error {
	c.Ulimits = slices.Clone(c.Ulimits)
	// With any ulimit, Podman 4.3 forgets those of containers.conf. For these two it then asks for more than such a
	// machine can grant.
	for _, name := range []string{"nofile", "nproc"} {
		named := slices.ContainsFunc(c.Ulimits, func(u runtime.Ulimit) bool { return u.Name == name })
		if m.keepOOMScore && len(c.Ulimits) > 0 && !named {
			most, _, err := m.ceiling(name)
			if err != nil {
				return fmt.Errorf("ulimit %s: %w", name, err)
			}
			limit := int64(min(most, podmanUlimit))
			c.Ulimits = append(c.Ulimits, runtime.Ulimit{Name: name, Soft: limit, Hard: limit})
		}
	}
	for i := range c.Ulimits {
		u := &c.Ulimits[i]
		most, cure, err := m.ceiling(u.Name)
		if err != nil {
			return fmt.Errorf("ulimit %s: %w", u.Name, err)
		}
		if u.Name == "nofile" && u.Hard < 0 {
			u.Hard, u.Soft = int64(most), int64(min(uint64(u.Soft), most))
		}
		if uint64(u.Hard) > most {
			wanted := strconv.FormatInt(u.Hard, 10)
			if u.Hard < 0 {
				wanted = "unlimited"
			}
			return fmt.Errorf("ulimit %s cannot be %s: this machine allows at most %d. Ask for less, or %s",
				u.Name, wanted, most, cure)
		}
	}
	return nil
}

// ceiling is the highest hard limit that a container can get, and how to raise it.
func (m machine) ceiling(name string) (most uint64, cure string, err error) {
	resource, known := map[string]int{
		"as": unix.RLIMIT_AS, "core": unix.RLIMIT_CORE, "cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA,
		"fsize": unix.RLIMIT_FSIZE, "locks": unix.RLIMIT_LOCKS, "memlock": unix.RLIMIT_MEMLOCK,
		"msgqueue": unix.RLIMIT_MSGQUEUE, "nice": unix.RLIMIT_NICE, "nofile": unix.RLIMIT_NOFILE,
		"nproc": unix.RLIMIT_NPROC, "rss": unix.RLIMIT_RSS, "rtprio": unix.RLIMIT_RTPRIO, "rttime": unix.RLIMIT_RTTIME,
		"sigpending": unix.RLIMIT_SIGPENDING, "stack": unix.RLIMIT_STACK,
	}[name]
	switch {
	case !known:
		return 0, "", unix.EINVAL
	case m.keepOOMScore: // without CAP_SYS_RESOURCE nobody raises a hard limit
		var own unix.Rlimit
		err := unix.Getrlimit(resource, &own)
		return own.Max, "raise the limit on the host of this machine, which lacks CAP_SYS_RESOURCE", err
	case resource == unix.RLIMIT_NOFILE:
		text, err := os.ReadFile("/proc/sys/fs/nr_open")
		if err == nil {
			most, err = strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
		}
		return most, "raise the sysctl fs.nr_open", err
	}
	return unix.RLIM_INFINITY, "", nil
}
