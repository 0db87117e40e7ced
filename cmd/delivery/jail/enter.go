package jail

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// nobody is the user and the group of a run.
	nobody = 65534
	// workDir is Job.Dir, seen from inside.
	workDir = "/work"
	// rootOptions are of the tmpfs that is the jail's root and has /tmp. Decrypted files thus never reach a disk, and
	// are gone with the process.
	rootOptions = "mode=0755,size=512m"
	// Above softMemory the garbage collector works harder. At hardMemory the run dies, as by a template that loops.
	softMemory, hardMemory = 256 << 20, 1 << 30
)

// enter leaves the process with dir at workDir, an empty /tmp, and the resolver's files, as an unprivileged user.
// Offline, it has no file of the machine.
func enter(dir string, offline bool) error {
	// These are read from the machine's files at their first use.
	if _, err := x509.SystemCertPool(); err != nil {
		return fmt.Errorf("read the system's CAs: %w", err)
	}
	_ = time.Local.String()

	if err := limitMemory(); err != nil {
		return err
	}
	if err := makeRoot(dir); err != nil {
		return err
	}
	if !offline {
		if err := copyResolver(dir); err != nil {
			return err
		}
	}
	if err := changeRoot(dir); err != nil {
		return err
	}
	return dropPrivileges()
}

func limitMemory() error {
	debug.SetMemoryLimit(softMemory)
	if err := unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: hardMemory, Max: hardMemory}); err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}
	// The daemon's protection from the OOM killer is inherited. A run is the first thing to give up.
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0); err != nil {
		return fmt.Errorf("set the OOM score: %w", err)
	}
	return nil
}

// makeRoot mounts the new root over dir, and what was there below it.
func makeRoot(dir string) error {
	work, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer work.Close()
	if err := own(work); err != nil {
		return err
	}
	const inert = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount("tmpfs", dir, "tmpfs", inert, rootOptions); err != nil {
		return fmt.Errorf("mount a tmpfs: %w", err)
	}
	defer unix.Umask(unix.Umask(0))
	inside := filepath.Join(dir, workDir)
	err = errors.Join(os.Mkdir(inside, 0o755), os.Mkdir(dir+"/etc", 0o755), os.Mkdir(dir+"/tmp", 0o777|fs.ModeSticky))
	if err != nil {
		return err
	}
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", work.Fd()), inside, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount %s: %w", dir, err)
	}
	const remount = unix.MS_REMOUNT | unix.MS_BIND | inert
	err = unix.Mount("", inside, "", remount|unix.MS_NOATIME, "")
	if errors.Is(err, unix.EPERM) { // in a user namespace, as of LXC, atime flags are locked
		err = unix.Mount("", inside, "", remount, "")
	}
	if err != nil {
		return fmt.Errorf("mount %s without programs and devices: %w", dir, err)
	}
	return nil
}

func copyResolver(dir string) error {
	defer unix.Umask(unix.Umask(0))
	for _, name := range []string{"/etc/resolv.conf", "/etc/hosts"} {
		data, err := os.ReadFile(name)
		if err == nil {
			err = os.WriteFile(dir+name, data, 0o644)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// own gives a directory to nobody. It looks first, because an idle run writes nothing.
func own(dir *os.File) error {
	info, err := dir.Stat()
	if err != nil || info.Sys().(*syscall.Stat_t).Uid == nobody {
		return err
	}
	return dir.Chown(nobody, nobody)
}

// changeRoot also lets go of the machine's mounts: a copy of them would keep the disks of volumes busy.
func changeRoot(dir string) error {
	if err := os.Chdir(dir); err != nil {
		return err
	}
	err := unix.PivotRoot(".", ".")
	if err == nil {
		err = unix.Unmount(".", unix.MNT_DETACH)
	} else if errors.Is(err, unix.EINVAL) { // the machine runs from its initramfs, or in a chroot
		err = unix.Chroot(".")
	}
	if err != nil {
		return fmt.Errorf("change the root: %w", err)
	}
	return os.Chdir("/tmp")
}

func dropPrivileges() error {
	if _, _, errno := syscall.AllThreadsSyscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); errno != 0 {
		return fmt.Errorf("set no_new_privs: %w", errno)
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody)); err != nil {
		return fmt.Errorf("become the user %d: %w", nobody, err)
	}
	// Other processes of that user must not read this one's credentials, whatever fs.suid_dumpable says.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("forbid tracing: %w", err)
	}
	return nil
}
