package mounts

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// UseLabel has all that is made for containers labelled with this SELinux context; empty: nothing is. What is
// made in a labelled directory later inherits it. Call it before any other method.
func (m *Manager) UseLabel(label string) { m.label = label }

// LabelDir lets containers use a directory, and what is made in it later.
func (m *Manager) LabelDir(dir string) error { return m.labelOne(dir, dir) }

// labelNew labels a directory and what is in it, unless the directory has the label already. That takes one system
// call, and mends what an earlier version made, or what a relabelling of the machine has reset.
func (m *Manager) labelNew(ctx context.Context, dir string) error {
	if m.label == "" || m.labelled(dir) {
		return nil
	}
	return m.labelAll(ctx, dir)
}

// labelClaimed labels the files of a PersistentVolume. They may have come from another machine or from an archive,
// or have the level of another pod: so each is looked at for each new pod, as with Kubernetes' other engines,
// unless the pod has said that the top of a volume tells all.
func (m *Manager) labelClaimed(ctx context.Context, pod *v1.Pod, dir string, first bool) error {
	sc := pod.Spec.SecurityContext
	trusts := sc != nil && sc.FSGroupChangePolicy != nil && *sc.FSGroupChangePolicy == v1.FSGroupChangeOnRootMismatch
	if gate.IsMount(dir) { // all its files have the label of FUSE
		return nil
	} else if m.label == "" || !first || trusts {
		return m.labelNew(ctx, dir)
	}
	return m.labelAll(ctx, dir)
}

// labelAll labels the directory itself last, so that a walk which was cut short is begun again. Links are not
// followed, whatever a running pod does there meanwhile.
func (m *Manager) labelAll(ctx context.Context, name string) error {
	dir, err := filepath.EvalSymlinks(name)
	if err != nil {
		return fmt.Errorf("label for SELinux: %w", err)
	}
	if ofTheSystem(dir) {
		return fmt.Errorf("%s is a directory of the system, which would break with the SELinux label of containers; use a directory of its own, or hostPath", dir)
	}
	root, err := beneath.Open(name)
	if err != nil {
		return fmt.Errorf("label for SELinux: %w", err)
	}
	defer root.Close()
	err = root.Walk("", func(path string, fd int, _ *unix.Stat_t) error {
		if err := ctx.Err(); errors.Is(err, context.Canceled) { // a deadline would keep a large volume from ever being done
			return err
		}
		if path == "" {
			return nil
		}
		return m.labelOne(beneath.Self(fd), filepath.Join(dir, path))
	})
	if err != nil {
		return err
	}
	return m.labelOne(name, dir)
}

// labelOne writes only a label that differs. A file system that is read-only, or has one label for all its files
// (NFS, FAT, the mount option context), is left as it is. name is for the error.
func (m *Manager) labelOne(path, name string) error {
	if m.label == "" || m.labelled(path) {
		return nil
	}
	err := unix.Setxattr(path, beneath.Label, []byte(m.label+"\x00"), 0)
	if err != nil && !errors.Is(err, unix.ENOTSUP) && !errors.Is(err, unix.EROFS) {
		return fmt.Errorf("give %s the SELinux label %s: %w", name, m.label, err)
	}
	return nil
}

// labelled compares without the user, which is that of whoever made the file.
func (m *Manager) labelled(path string) bool {
	var buf [256]byte
	n, err := unix.Getxattr(path, beneath.Label, buf[:])
	if err != nil {
		return false // setting it tells what is wrong
	}
	_, have, _ := strings.Cut(strings.TrimRight(string(buf[:n]), "\x00"), ":")
	_, want, _ := strings.Cut(m.label, ":")
	return have == want
}

// ofTheSystem tells the directories that a local PersistentVolume must not relabel.
func ofTheSystem(dir string) bool {
	switch dir {
	case "/", "/home", "/media", "/mnt", "/opt", "/root", "/run", "/srv", "/tmp", "/var", "/var/home", "/var/lib", "/var/log":
		return true
	}
	top, _, _ := strings.Cut(dir[1:], "/")
	return top == "boot" || top == "dev" && !strings.HasPrefix(dir, "/dev/shm/") || top == "etc" || top == "proc" || top == "sys" ||
		top == "usr" && !strings.HasPrefix(dir, "/usr/local/")
}
