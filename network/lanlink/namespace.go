package lanlink

import (
	"errors"
	"fmt"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
)

// Namespace is the network namespace of a pod's sandbox, which it keeps open.
type Namespace struct {
	*netlink.Handle
	file *os.File
}

// Open opens that of a process.
func Open(pid int) (*Namespace, error) {
	file, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return nil, fmt.Errorf("open the pod's network namespace: %w", err)
	}
	return enter(file)
}

// newNamespace returns an empty one, which ends when it is closed.
func newNamespace() (*Namespace, error) {
	var file *os.File
	err := thread.Run(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			file, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	return enter(file)
}

// enter takes over the file of a namespace.
func enter(file *os.File) (*Namespace, error) {
	handle, err := netlink.NewHandleAt(netns.NsHandle(file.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("enter the pod's network namespace: %w", err), file.Close())
	}
	return &Namespace{Handle: handle, file: file}, nil
}

// Close leaves the interfaces as they are.
func (n *Namespace) Close() error {
	n.Handle.Close()
	return n.file.Close()
}

// Same tells whether both are of one sandbox.
func (n *Namespace) Same(other *Namespace) bool {
	a, err1 := n.file.Stat()
	b, err2 := other.file.Stat()
	return err1 == nil && err2 == nil && os.SameFile(a, b)
}

// Do calls a function on a thread that is in the namespace.
func (n *Namespace) Do(do func() error) error {
	return thread.InNetwork(fmt.Sprint("/proc/self/fd/", n.file.Fd()), do)
}

// Unplug removes all interfaces that [Plug] has made. It is idempotent.
func (n *Namespace) Unplug() error {
	links, err := n.LinkList()
	if err != nil {
		return fmt.Errorf("list the pod's interfaces: %w", err)
	}
	for _, link := range links {
		if isChild(link) {
			err = errors.Join(err, n.remove(link.Attrs().Name))
		}
	}
	return err
}

func (n *Namespace) remove(name string) error {
	link, err := n.LinkByName(name)
	if err == nil {
		err = n.LinkDel(link)
	}
	if err != nil && !errors.As(err, &netlink.LinkNotFoundError{}) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove %s in the pod: %w", name, err)
	}
	return nil
}
