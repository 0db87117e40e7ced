package podman

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
	"github.com/rundigitalplatform/rookery/runtime"
)

// pins is the directory that holds a sandbox's namespaces in place of an infra container: each is bind-mounted on a
// file with its name in /proc/PID/ns. The sandbox's /dev/shm is there too. Empty: the sandbox has an infra container.
type pins string

const (
	pinNet = "net"
	pinIPC = "ipc"
	pinUTS = "uts" // every sandbox has it, even if its containers use the host's: it shows that the mounts are there
	pinShm = "shm"
	// pinReady is an ordinary file, made last and removed first.
	pinReady = "ready"
)

// shmOptions are those of Podman for a pod's /dev/shm.
const shmOptions = "mode=1777,size=65536000"

func pinsOf(id string, labels map[string]string) pins {
	if labels[labelPins] == "" {
		return ""
	}
	return pins(filepath.Join(labels[labelPins], id))
}

func (p pins) path(name string) string { return filepath.Join(string(p), name) }

// create makes the namespaces of a sandbox, with its host name and sysctls. After an error, call release.
func (p pins) create(s runtime.SandboxSpec) error {
	if err := checkSysctls(s); err != nil { // no caller may forget it
		return err
	}
	if err := os.MkdirAll(string(p), 0o700); err != nil {
		return err
	}
	flags, names := unix.CLONE_NEWUTS, []string{pinUTS}
	if ownsNetwork(s) {
		flags, names = flags|unix.CLONE_NEWNET, append(names, pinNet)
	}
	if !s.HostIPC {
		flags, names = flags|unix.CLONE_NEWIPC, append(names, pinIPC)
		if err := p.mountShm(); err != nil {
			return err
		}
	}
	return thread.Run(func() error {
		if err := unix.Unshare(flags); err != nil {
			return fmt.Errorf("create namespaces: %w", err)
		}
		if err := configure(s); err != nil {
			return err
		}
		for _, name := range names {
			if err := os.WriteFile(p.path(name), nil, 0o400); err != nil {
				return err
			}
			if err := unix.Mount("/proc/thread-self/ns/"+name, p.path(name), "", unix.MS_BIND, ""); err != nil {
				return fmt.Errorf("mount a namespace on %s: %w", p.path(name), err)
			}
		}
		return nil
	})
}

// configure sets up the new namespaces of the calling thread.
func configure(s runtime.SandboxSpec) error {
	if err := unix.Sethostname([]byte(hostname(s))); err != nil {
		return fmt.Errorf("set the host name %q: %w", hostname(s), err)
	}
	if ownsNetwork(s) {
		const loopback = 1 // its index in every namespace
		if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: loopback}}); err != nil {
			return fmt.Errorf("bring the loopback device up: %w", err)
		}
	}
	return writeSysctls(s.Sysctls)
}

func (p pins) mountShm() error {
	if err := os.Mkdir(p.path(pinShm), 0o700); err != nil {
		return err
	}
	if err := unix.Mount("shm", p.path(pinShm), "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, shmOptions); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", p.path(pinShm), err)
	}
	return nil
}

// markReady makes the sandbox count as running. One whose daemon was killed before that is replaced.
func (p pins) markReady() error { return os.WriteFile(p.path(pinReady), nil, 0o400) }

// ready is false after a reboot, also where the files outlive it.
func (p pins) ready() bool {
	var mounted unix.Statfs_t
	return unix.Access(p.path(pinReady), unix.F_OK) == nil &&
		unix.Statfs(p.path(pinUTS), &mounted) == nil && mounted.Type == unix.NSFS_MAGIC
}

// stop ends the sandbox. Its namespaces last only while a process is in them. Idempotent.
func (p pins) stop() error { return ifThere(os.Remove(p.path(pinReady))) }

// release unmounts everything and leaves the empty directory. Removing a mount point also detaches its copies in other
// mount namespaces, so a container that has mounted / or /run keeps nothing alive. Idempotent.
func (p pins) release() error {
	errs := []error{p.stop()}
	for _, name := range []string{pinNet, pinIPC, pinUTS, pinShm} {
		// Propagation can stack mounts. If one stays, the removal says so.
		for unix.Unmount(p.path(name), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) == nil {
		}
		if err := os.Remove(p.path(name)); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
