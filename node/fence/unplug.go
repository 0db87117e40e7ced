package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
)

// Interfaces are those that a pod has on LANs. The kernel answers for their addresses while the pod is paused, too.
type Interfaces struct {
	// NetNS is the file that holds their network namespace; "": the processes of the pod's control group do.
	NetNS string `json:",omitempty"`
	Names []string
}

// Unplugger is a [Machine] whose pods can have [Interfaces].
type Unplugger interface {
	// Unplug takes those of a control group down. It is idempotent, and a pod that is gone is no error.
	Unplug(group string, of Interfaces) error
}

var _ Unplugger = System{}

// unplug takes a group off its LANs, if it is on any.
func unplug(m Machine, o Order, group string) error {
	if w, is := m.(*watched); is {
		m = w.Machine
	}
	if u, can := m.(Unplugger); can && len(o.LANs[group].Names) > 0 {
		return u.Unplug(group, o.LANs[group])
	}
	return nil
}

// Unplug implements Unplugger. It never touches the machine's own network, which conmon is in.
func (System) Unplug(group string, of Interfaces) error {
	machine, err := os.Stat("/proc/self/ns/net")
	if err != nil {
		return fmt.Errorf("find the machine's network: %w", err)
	}
	seen := []fs.FileInfo{machine}
	visit := func(path string) error {
		ns, err := os.Open(path)
		if err != nil {
			return unlessEnded(err)
		}
		defer ns.Close()
		id, err := ns.Stat()
		if err != nil || slices.ContainsFunc(seen, func(other fs.FileInfo) bool { return os.SameFile(id, other) }) {
			return err
		}
		seen = append(seen, id)
		return unlessEnded(thread.InNetwork(fmt.Sprint("/proc/self/fd/", ns.Fd()), func() error { return takeDown(of.Names) }))
	}
	if of.NetNS != "" {
		return visit(of.NetNS)
	}
	return eachProcess(group, func(pid int) error { return visit(fmt.Sprintf("/proc/%d/ns/net", pid)) })
}

// unlessEnded drops the errors of a process that has ended, and of a file that holds no namespace any more.
func unlessEnded(err error) error {
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return unlessGone(err)
}

// takeDown acts in the caller's network namespace. An interface that is not there is none to take down.
func takeDown(interfaces []string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("take down %s: %w", strings.Join(interfaces, ", "), err)
	}
	defer unix.Close(fd)
	var errs []error
	for _, name := range interfaces {
		request, err := unix.NewIfreq(name)
		if err == nil {
			err = unix.IoctlIfreq(fd, unix.SIOCGIFFLAGS, request)
		}
		if err == nil && request.Uint16()&unix.IFF_UP != 0 {
			request.SetUint16(request.Uint16() &^ unix.IFF_UP)
			err = unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, request)
		}
		if err != nil && !errors.Is(err, unix.ENODEV) {
			errs = append(errs, fmt.Errorf("take down %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}
