package remotefs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

const (
	// fewXattrs is how many bytes of extended attributes travel with a file's other attributes.
	fewXattrs = 512
	// Reading these is a request to the mount. They are not listed.
	tenureXattr, syncfsXattr = "system.rookery.tenure", "system.rookery.syncfs"
)

// carried tells whether an extended attribute belongs to the file. Others, such as SELinux labels, are the machine's.
func carried(name string) bool {
	return strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "system.posix_acl_") || name == "security.capability"
}

// Xattrs returns those extended attributes of a file that a mount carries: user.*, ACLs and capabilities.
func Xattrs(path string) (all map[string]string, err error) {
	names, err := sized(func(b []byte) (int, error) { return unix.Listxattr(path, b) })
	if err == unix.ENOTSUP {
		return nil, nil
	}
	for name := range strings.SplitSeq(names, "\x00") {
		if !carried(name) {
			continue
		}
		if all == nil {
			all = map[string]string{}
		}
		if value, err := getxattr(path, name); err == nil {
			all[name] = value
		} else if err != unix.ENODATA {
			return nil, err
		}
	}
	return all, err
}

func getxattr(path, name string) (string, error) {
	return sized(func(b []byte) (int, error) { return unix.Getxattr(path, name, b) })
}

func sized(get func([]byte) (int, error)) (string, error) {
	b := make([]byte, 128)
	n, err := get(b)
	if err == unix.ERANGE {
		b = make([]byte, 64<<10) // the kernel's limit
		n, err = get(b)
	}
	return string(b[:max(n, 0)]), err
}

// Tenure of a mounted volume's directory stays the same only while no write is taken back. Elsewhere it is "".
func Tenure(dir *os.File) (string, error) { return control(dir, tenureXattr) }

// Syncfs is syncfs(2), also for a mounted volume, to which the kernel does not pass that on.
func Syncfs(dir *os.File) error {
	fd, err := unix.Openat(int(dir.Fd()), ".", unix.O_RDONLY|unix.O_CLOEXEC, 0) // dir may be an O_PATH
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = control(dir, syncfsXattr)
	return cmp.Or(err, unix.Syncfs(fd))
}

func control(dir *os.File, name string) (string, error) {
	value, err := getxattr(beneath.Self(int(dir.Fd())), name)
	if err == unix.ENOTSUP || err == unix.ENODATA {
		return "", nil
	}
	return value, err
}

// xattrs seldom asks: the kernel wants them before each write, and ls for each file.
func (n *node) xattrs() (map[string]string, syscall.Errno) {
	if a := n.latest(); a != nil && !a.Partial && time.Since(a.at) < cached+reuse {
		return a.Xattrs, 0
	}
	a, errno := n.ask(n.anyFile(), request{Op: opXattrs})
	if errno != 0 {
		return nil, errno
	}
	return a.Xattrs, 0
}

func (n *node) Getxattr(_ context.Context, name string, dest []byte) (uint32, syscall.Errno) {
	if op, ok := map[string]op{tenureXattr: opPing, syncfsXattr: opSyncfs}[name]; ok {
		a, errno := n.link.call(func(*session) *request { return &request{Op: op} })
		if errno != 0 {
			return 0, errno
		}
		return deliver(dest, fmt.Sprint(a.session.tenure))
	}
	if !carried(name) {
		return 0, unix.ENOTSUP
	}
	all, errno := n.xattrs()
	if value, ok := all[name]; ok {
		return deliver(dest, value)
	}
	return 0, cmp.Or(errno, unix.ENODATA)
}

func (n *node) Listxattr(_ context.Context, dest []byte) (uint32, syscall.Errno) {
	all, errno := n.xattrs()
	if len(all) == 0 {
		return 0, errno
	}
	return deliver(dest, strings.Join(slices.Sorted(maps.Keys(all)), "\x00")+"\x00")
}

func deliver(dest []byte, value string) (uint32, syscall.Errno) {
	if copy(dest, value) < len(value) {
		return uint32(len(value)), unix.ERANGE
	}
	return uint32(len(value)), 0
}

func (n *node) Setxattr(_ context.Context, name string, value []byte, flags uint32) syscall.Errno {
	return status(n.ask(n.anyFile(), request{Op: opSetxattr, To: name, Flags: int(flags), data: value}))
}

func (n *node) Removexattr(_ context.Context, name string) syscall.Errno {
	return status(n.ask(n.anyFile(), request{Op: opRemovexattr, To: name}))
}

// describe leaves the extended attributes out if they have more than limit bytes. If they cannot be read, only a
// request for them fails.
func (s *server) describe(fd, limit int) (m Meta, err error) {
	all, err := Xattrs(beneath.Self(fd))
	for name, value := range all {
		limit -= len(name) + len(value)
	}
	if m.Partial = err != nil || limit < 0; !m.Partial {
		m.Xattrs = all
	}
	m.Attr, err = s.stat(fd)
	return m, err
}

func (q *request) changeXattr(fd int) error {
	switch {
	case !carried(q.To):
		return unix.ENOTSUP
	case q.Op == opRemovexattr:
		return unix.Removexattr(beneath.Self(fd), q.To)
	}
	return unix.Setxattr(beneath.Self(fd), q.To, q.data, q.Flags)
}
