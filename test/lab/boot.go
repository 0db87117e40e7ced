package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

const systemdProgram = "/usr/lib/systemd/systemd"

// Boot runs as process 1 of a host that boots a system: it enters the host's own root file system, starts the command
// that takes the supervisor's orders, and becomes systemd. It returns only on error. Used by test/lab/labcmd.
func (l *Lab) Boot(host string, orders *exec.Cmd) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	root := l.path(host, "system", "root")
	if err := l.mountRoot(host, root); err != nil {
		return fmt.Errorf("mount %s: %w", l.System, err)
	}
	if err := makeDevices(root + "/dev"); err != nil {
		return fmt.Errorf("make devices: %w", err)
	}
	if err := enter(root); err != nil {
		return fmt.Errorf("enter %s: %w", root, err)
	}
	if err := l.configureSystem(host); err != nil { // only now: a link in the system could lead to a file of the machine
		return fmt.Errorf("configure %s: %w", l.System, err)
	}
	if err := orders.Start(); err != nil {
		return err
	}
	// The signal by which the supervisor's end is the host's is set for each thread, and only this one goes on.
	lockForever()
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return err
	}
	return unix.Exec(systemdProgram, []string{systemdProgram, "--unit=" + target}, []string{"container=lab"})
}

// mount is one to make below a root, at a directory that is made for it.
type mount struct {
	source, at, kind string
	flags            uintptr
	options          string
}

// kernelSettings are not a host's own. systemd raises some when it starts, so they are read-only until it has.
func kernelSettings() []string { return []string{"/proc/sys/fs", "/proc/sys/kernel", "/proc/sys/vm"} }

// mountRoot mounts the system with the host's own changes over it, which outlast a crash, and all that belongs below it.
func (l *Lab) mountRoot(host, root string) error {
	upper, work := l.path(host, "system", "changes"), l.path(host, "system", "work")
	if err := errors.Join(os.MkdirAll(upper, 0o755), os.MkdirAll(work, 0o755)); err != nil {
		return err
	}
	all := []mount{
		{"overlay", "/", "overlay", 0, fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", l.systemRoot(), upper, work)},
		{"", "/", "", unix.MS_UNBINDABLE, ""}, // it is below the lab's directory, which is bound into it
		{"proc", "/proc", "proc", 0, ""},
		{"sysfs", "/sys", "sysfs", 0, ""},
		{"cgroup2", "/sys/fs/cgroup", "cgroup2", 0, ""},
		{"tmpfs", "/run", "tmpfs", 0, "mode=755"},
		{"tmpfs", "/var/tmp", "tmpfs", 0, "mode=1777"}, // Podman 6 builds in an overlay there, which cannot be on another
		{"tmpfs", "/dev", "tmpfs", 0, "mode=755"},
		{"tmpfs", "/dev/shm", "tmpfs", 0, "mode=1777"},
		{"devpts", "/dev/pts", "devpts", 0, "newinstance,ptmxmode=0666,mode=620,gid=5"},
	}
	for _, dir := range kernelSettings() {
		all = append(all, mount{root + dir, dir, "", unix.MS_BIND, ""}, mount{"", dir, "", unix.MS_BIND | unix.MS_REMOUNT | unix.MS_RDONLY, ""})
	}
	for _, dir := range l.Shared {
		all = append(all, mount{dir, dir, "", unix.MS_BIND, ""})
	}
	all = append(all, mount{l.Dir, l.Dir, "", unix.MS_BIND | unix.MS_REC, ""}, // with its disks
		mount{"tmpfs", l.path(host, "run"), "tmpfs", 0, "mode=0700"}, mount{"tmpfs", l.path(host, "tmp"), "tmpfs", 0, "mode=0700"})
	for _, m := range all {
		if err := os.MkdirAll(root+m.at, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(m.source, root+m.at, m.kind, m.flags, m.options); err != nil {
			return fmt.Errorf("%s at %s: %w", m.source, m.at, err)
		}
	}
	return nil
}

// loopDevices is more than all labs on a machine use: there is no udev that would add one when it is needed.
const loopDevices = 128

// makeDevices gives a host those of the machine's devices that peers and pods use: not its console, log or disks.
func makeDevices(dev string) error {
	errs := []error{os.Mkdir(dev+"/net", 0o755)}
	for _, name := range []string{"null", "zero", "full", "random", "urandom", "tty", "fuse", "net/tun", "loop-control", "btrfs-control"} {
		var have unix.Stat_t
		err := unix.Stat("/dev/"+name, &have)
		if err == nil {
			path := filepath.Join(dev, name)
			err = errors.Join(unix.Mknod(path, have.Mode, int(have.Rdev)), unix.Chmod(path, have.Mode&0o777))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	const loopMajor = 7
	for i := range loopDevices {
		errs = append(errs, unix.Mknod(dev+"/loop"+strconv.Itoa(i), unix.S_IFBLK|0o600, int(unix.Mkdev(loopMajor, uint32(i)))))
	}
	for name, to := range map[string]string{"ptmx": "pts/ptmx", "fd": "/proc/self/fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2"} {
		errs = append(errs, os.Symlink(to, filepath.Join(dev, name)))
	}
	return errors.Join(errs...)
}

// enter makes root this mount namespace's, as pivot_root(2) shows it. Its mounts are shared, as on a machine: systemd
// sees to that only outside of containers.
func enter(root string) error {
	if err := unix.Chdir(root); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return err
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return err
	}
	return errors.Join(unix.Chdir("/"), unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""))
}
